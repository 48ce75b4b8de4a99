//go:build overload

package diagnosis

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/need"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
)

// shared is a cluster as its operator and its two tenants see it.
type shared struct {
	*diagnosed
	heavy, light *diagnosed
}

func startShared(t *testing.T, o testkit.PlaygroundOptions, settings ...string) shared {
	slots.Parallel(t)
	c := startProcesses(t, o, settings...)
	heavy := testkit.FreeAddress(t)
	light := testkit.FreeAddress(t)
	c.RestartWith("gateway-1", "listeners=PLAINTEXT://"+c.bootstrap[0]+",HEAVY://"+heavy+",LIGHT://"+light, "tenant.listener.names=HEAVY,LIGHT",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,HEAVY:PLAINTEXT,LIGHT:PLAINTEXT")
	testkit.Run(t, "tenants", "create", "flooder", "listeners=HEAVY", "-b", c.bootstrap[0])
	testkit.Run(t, "tenants", "create", "neighbour", "listeners=LIGHT", "-b", c.bootstrap[0])
	return shared{c, connect(t, heavy), connect(t, light)}
}

// repeat runs some copies of a loop until the test ends.
func (c *diagnosed) repeat(copies int, work func(context.Context)) {
	var loops sync.WaitGroup
	c.t.Cleanup(loops.Wait)
	ctx := c.t.Context()
	for range copies {
		loops.Go(func() {
			for ctx.Err() == nil {
				work(ctx)
			}
		})
	}
}

// keepProducing has each of some connections write one record after the other to the topic "load".
func (c *diagnosed) keepProducing(connections, recordBytes int, opts ...kgo.Opt) {
	value := make([]byte, recordBytes)
	for range connections {
		client := c.NewClient(opts...)
		context.AfterFunc(c.t.Context(), client.Close)
		c.repeat(1, func(ctx context.Context) { client.ProduceSync(ctx, &kgo.Record{Topic: "load", Value: value}) })
	}
}

func (c *diagnosed) pid(name string) string { return strconv.Itoa(c.Process(name).PID) }

// slowDownWrites delays each write of a node to a file by 300 ms.
func (c *diagnosed) slowDownWrites(node int32) {
	const writes = "pwrite64,pwritev,pwritev2"
	cmd := exec.CommandContext(c.t.Context(), "strace", "-fqq", "-o", os.DevNull,
		"-e", "trace="+writes, "-e", "inject="+writes+":delay_enter=300000", "-p", c.pid(fmt.Sprint("storage-", node)))
	cmd.Stderr = c.t.Output()
	need.Met(c.t, "strace", cmd.Start())
	c.t.Cleanup(func() { cmd.Wait() })
}

// expect waits until diagnose warns of one resource and no other, and checks that quotas status agrees.
func (s shared) expect(resource, evidence, next string) {
	s.t.Helper()
	cause := "waiting for " + resource + ", which is saturated. The heaviest tenant is flooder"
	s.await(cause, s.output("chancery quotas status; chancery gateways list -o wide"))
	var text string
	s.await(`^1 .*WARNING[^\n]*\[overload\]\n[^\n]*`+cause+".*"+evidence+".*Next +"+next, func() string {
		text = s.output("chancery diagnose")()
		return fmt.Sprint(strings.Count(text, "[overload]"), " ", text)
	})
	s.t.Log(text)
	s.await(cause, s.page(s.Process("gateway-1").Addresses["admin"], "/console"))
}

func TestOverloadOfAGatewaysCPU(t *testing.T) {
	s := startShared(t, testkit.PlaygroundOptions{})
	s.heavy.CreateTopic("load", 1, 1)
	need.Met(t, "taskset", exec.Command("taskset", "-acp", "0", s.pid("gateway-1")).Run())
	// A client that decoded the responses would run out of CPU before the gateway does.
	requests := slices.Repeat(new(kmsg.RequestFormatter).AppendRequest(nil, &kmsg.MetadataRequest{Version: 4}, 1), 1000)
	for range 4 {
		conn, err := net.Dial("tcp", s.heavy.bootstrap[0])
		s.Must(err)
		context.AfterFunc(t.Context(), func() { conn.Close() })
		s.repeat(1, func(context.Context) { conn.Write(requests) })
		s.repeat(1, func(context.Context) { io.Copy(io.Discard, conn) })
	}
	s.expect(`the CPU of gateway \S+`, `of 1 cores`, "Add gateways")
}

func TestOverloadOfAGatewaysMemory(t *testing.T) {
	s := startShared(t, testkit.PlaygroundOptions{}, "queued.max.request.bytes=8388608", "socket.request.max.bytes=2097152")
	s.heavy.CreateTopic("load", 1, 1)
	// Slow uploads hold their memory for long.
	link := testkit.StartLink(t, s.heavy.bootstrap[0])
	link.In.Limit(2 << 20)
	s.heavy.keepProducing(16, 500<<10, kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, link.Address)
	}))
	s.expect(`the memory of gateway \S+`, `wait for memory`, "Add gateways")
}

func TestOverloadOfALink(t *testing.T) {
	s := startShared(t, testkit.PlaygroundOptions{})
	link := testkit.StartLink(t, s.Process("storage-1").Addresses["grpc"])
	s.RestartWith("storage-1", "advertised.grpc.listeners="+link.Address)
	s.heavy.CreateTopic("load", 1, 1)
	link.In.Limit(1 << 20)
	s.heavy.keepProducing(8, 200<<10)
	s.expect("the link to node 1", `\d{3} ms on the link`, "Add storage nodes")
}

func TestOverloadOfADisk(t *testing.T) {
	s := startShared(t, testkit.PlaygroundOptions{})
	s.heavy.CreateTopic("load", 1, 1)
	s.light.CreateTopic("load", 1, 1)
	s.slowDownWrites(1)
	s.heavy.keepProducing(8, 100<<10)
	s.light.keepProducing(1, 20<<10)
	s.expect("a disk of node 1", `\d{3} ms in the leader`, "Add storage nodes")

	const commands = "chancery quotas status; chancery diagnose -o json; chancery gateways list"
	s.await(`heaviest tenant is flooder\.`, s.heavy.output(commands))
	got := s.light.output(commands)()
	if strings.Count(got, "a disk of a storage node") != 2 || regexp.MustCompile(`flooder|heaviest|iB/s|running`).MatchString(got) {
		t.Errorf("the neighbour got:\n%s\nwant the resource, and nothing about others", got)
	}
}

func TestOverloadIsToldFromASlowNode(t *testing.T) {
	s := startShared(t, testkit.PlaygroundOptions{Storage: 2})
	s.heavy.CreateTopic("load", 1, 2)
	topics, err := s.heavy.AdminClient.ListTopics(t.Context(), "load")
	s.Must(err)
	replicas := topics["load"].Partitions[0].Replicas
	s.slowDownWrites(replicas[1])
	s.heavy.keepProducing(8, 100<<10)
	cause := fmt.Sprint("waiting for node ", replicas[1], ", which is much slower")
	s.await(cause, s.output("chancery quotas status"))
	text := s.output("chancery diagnose")()
	if !regexp.MustCompile(`(?s)\[slow-node\].*`+cause+`.*round trip.*Stop or drain`).MatchString(text) || strings.Contains(text, "[overload]") {
		t.Errorf("got:\n%s\nwant the follower to be named, and no overload", text)
	}
}

func TestOverloadIsToldFromDistance(t *testing.T) {
	s := startShared(t, testkit.PlaygroundOptions{Storage: 2})
	for _, node := range []string{"storage-1", "storage-2"} {
		link := testkit.StartLink(t, s.Process(node).Addresses["grpc"])
		link.SetRoundTrip(250 * time.Millisecond)
		s.RestartWith(node, "advertised.grpc.listeners="+link.Address)
	}
	s.heavy.CreateTopic("load", 1, 2)
	client := s.heavy.NewClient()
	// Each write takes two round trips or more, so these outlast the time after which a delay is reported.
	for range 100 {
		s.Must(client.ProduceSync(t.Context(), &kgo.Record{Topic: "load"}).FirstErr())
	}
	s.heavy.keepProducing(1, 1)
	if text := s.output("chancery nodes slow-replicas -o wide; chancery diagnose")(); regexp.MustCompile(`\[(overload|slow-\w+)\]`).MatchString(text) {
		t.Errorf("got:\n%s\nwant no fault", text)
	} else {
		t.Log(text)
	}
}

func TestOverloadOfTheObjectStore(t *testing.T) {
	link := testkit.StartLink(t, strings.TrimPrefix(s3.NewSimulated(t, s3.FarStore).Endpoint, "http://"))
	s := startShared(t, testkit.PlaygroundOptions{Tiering: 1}, quickTiering("remote.log.storage.manager.class.name=s3",
		"rsm.config.endpoint=http://"+link.Address, "rsm.config.bucket=bucket", "rsm.config.region="+s3.Region,
		"rsm.config.access.key=a", "rsm.config.secret.key=b")...)
	s.heavy.archive("archive", 150_000)
	link.Out.Limit(1 << 20)
	consumer := s.heavy.NewClient(kgo.ConsumeTopics("archive"))
	s.repeat(1, func(ctx context.Context) { consumer.PollFetches(ctx) })
	s.expect("the object store", "slow reads take", "Scale the object store")
}
