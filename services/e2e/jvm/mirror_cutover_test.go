//go:build jvm

package jvm

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/cutover"
)

// javaFamily runs its clients in programs/ClientServer.java.
func javaFamily(t *testing.T, k *tools) cutover.Family {
	server := k.start(t, "ClientServer")
	server.awaitLine(t, `^127\.0\.0\.1:\d+$`)
	run := func(command string, feed func(io.Writer), take func(string)) error {
		conn, err := net.Dial("tcp", server.output()[0])
		if err != nil {
			return err
		}
		defer conn.Close()
		var feeding sync.WaitGroup
		defer feeding.Wait()
		feeding.Go(func() {
			fmt.Fprintln(conn, strings.TrimSpace(command))
			feed(conn)
			conn.(*net.TCPConn).CloseWrite()
		})
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			switch kind, text, _ := strings.Cut(lines.Text(), " "); kind {
			case "record":
				take(text)
			case "closed":
				return nil
			default:
				return errors.New(text)
			}
		}
		return errors.New("the client has ended with an exception")
	}
	return cutover.Family{
		Name: "java", Protocols: []string{"classic", "consumer"},
		Produce: func(address string, values <-chan string, acknowledged func()) error {
			return run("produce "+address+" "+cutover.Topic, func(w io.Writer) {
				for value := range values {
					fmt.Fprintln(w, value)
				}
			}, func(string) { acknowledged() })
		},
		Consume: func(ctx context.Context, address string, group cutover.Group, take func(string)) error {
			return run(strings.Join([]string{"consume", address, cutover.Topic, group.ID, group.Protocol}, " "), func(w io.Writer) {
				<-ctx.Done()
				fmt.Fprintln(w, "stop")
			}, take)
		},
	}
}

// startMirroring starts a small playground for a source. Its timing is the default.
func startMirroring(t *testing.T, source string, storage int, more map[string]string) (*mirrored, *testkit.Playground) {
	properties := map[string]string{"default.replication.factor": fmt.Sprint(storage), "offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2"}
	maps.Copy(properties, more)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: storage, Gateways: 1, Controllers: 1, Coordinators: 1, Mirroring: 1, NoNodePorts: true, Properties: properties,
	})
	return &mirrored{t: t, source: source, destination: p.Bootstrap[0], shell: testkit.NewShell(t, p.Bootstrap[0])}, p
}

// migrate runs the commands of a step of docs/tasks/migrate.md, and returns the result of the last.
func (m *mirrored) migrate(heading string) (last result) {
	m.t.Helper()
	for _, line := range testkit.ManualCommands(m.t, "docs/tasks/migrate.md", heading) {
		line = strings.Replace(line, "mirrors promote", "mirrors promote --unfenced", 1) // The sources have no authorizer.
		last = m.run(strings.ReplaceAll(line, "kafka1:9092", m.source))
	}
	return last
}

func TestMigrateFromApacheKafka(t *testing.T) {
	k := installTools(t)
	front := cutover.StartFront(t, io.Copy)
	behind := testkit.FreeAddress(t)
	source := newKafka(t, k, "offsets.topic.num.partitions=2")
	source.addListener(t, "PLAINTEXT", behind, front.Address())
	source.start(t)
	front.SwitchTo(behind)
	makeTopic(t, source.bootstrap, cutover.Topic, cutover.Partitions, 1, nil)
	// A restart raises the leader epochs, which clients remember and compare.
	source.stop(t)
	source.start(t)
	m, p := startMirroring(t, source.bootstrap, 3, nil)
	backend := front.Attach(t, p)
	clients := cutover.StartClients(t, front.Address(), append(cutover.Families(), javaFamily(t, k)))

	m.migrate("1. Create a link")
	m.migrate("2. Wait and check")
	m.migrate("3. Prepare the switch")
	front.SwitchTo(backend)
	clients.Restart()
	m.migrate("4. Switch and promote").says(`^orders +old +promoted `)
	clients.Check(func() (values []string) {
		for _, r := range readAll(t, m.destination, cutover.Topic, kgo.ReadUncommitted()) {
			if r.LeaderEpoch <= 0 {
				t.Fatalf("offset %d has the leader epoch %d, want one above 0", r.Offset, r.LeaderEpoch)
			}
			values = append(values, string(r.Value))
		}
		return values
	})
	m.migrate("5. Clean up")
}
