package mirrors

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// front is the one address of all clients. Switching it breaks their connections.
type front struct {
	listener net.Listener
	running  sync.WaitGroup
	// forward carries what clients send.
	forward func(to io.Writer, from io.Reader) (int64, error)

	mu      sync.Mutex
	backend string
	conns   []net.Conn
}

func startFront(t *testing.T, forward func(io.Writer, io.Reader) (int64, error)) *front {
	listener, err := net.Listen("tcp", testkit.FreeAddress(t))
	must(t, err)
	f := &front{listener: listener, forward: forward}
	f.running.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			f.carry(client)
		}
	})
	t.Cleanup(func() {
		listener.Close()
		f.switchTo("")
		f.running.Wait()
	})
	return f
}

func (f *front) carry(client net.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	server, err := net.Dial("tcp", f.backend)
	if err != nil {
		client.Close()
		return
	}
	f.conns = append(f.conns, client, server)
	f.running.Go(func() {
		defer server.Close()
		f.forward(server, client)
	})
	f.running.Go(func() {
		defer client.Close()
		io.Copy(client, server)
	})
}

func (f *front) switchTo(backend string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, conn := range f.conns {
		conn.Close()
	}
	f.backend, f.conns = backend, nil
}

// startBehind starts a cluster with a second listener, which advertises the front's address.
func startBehind(t *testing.T, f *front) (c *cluster, backend string) {
	c, backend = startProcesses(t, small), testkit.FreeAddress(t)
	gateway := c.playground.Process("gateway-1")
	c.playground.Stop(gateway.Name)
	c.playground.SetProperty(gateway, "listeners", "PLAINTEXT://"+c.address+",FRONT://"+backend)
	c.playground.SetProperty(gateway, "advertised.listeners", "PLAINTEXT://"+c.address+",FRONT://"+f.listener.Addr().String())
	c.playground.SetProperty(gateway, "listener.security.protocol.map", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,FRONT:PLAINTEXT")
	c.playground.Restart(gateway.Name)
	return c, backend
}

const (
	cutoverTopic      = "orders"
	cutoverPartitions = 3
)

// family is a client library. Its functions run until the context ends.
type family struct {
	name string
	// produce writes the values with an idempotent producer, and returns when all are acknowledged.
	produce func(address string, values <-chan string) error
	// consume commits after each poll if it has a group. Without one it reads all partitions from their start.
	consume func(ctx context.Context, address, group string, take func(value string)) error
}

var franz = family{
	name: "franz-go",
	produce: func(address string, values <-chan string) error {
		client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(cutoverTopic), kgo.MetadataMinAge(250*time.Millisecond))
		if err != nil {
			return err
		}
		defer client.Close()
		ctx, cancel := context.WithTimeout(context.Background(), wait.DefaultLimit)
		defer cancel()
		var first kgo.FirstErrPromise
		for value := range values {
			client.Produce(ctx, kgo.KeyStringRecord(value, value), first.Promise())
		}
		return first.Err()
	},
	consume: func(ctx context.Context, address, group string, take func(string)) error {
		options := []kgo.Opt{kgo.SeedBrokers(address), kgo.ConsumeTopics(cutoverTopic), kgo.MetadataMinAge(250 * time.Millisecond)}
		if group != "" {
			options = append(options, kgo.ConsumerGroup(group), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll())
		}
		client, err := kgo.NewClient(options...)
		if err != nil {
			return err
		}
		defer client.CloseAllowingRebalance()
		for ctx.Err() == nil {
			records := client.PollFetches(ctx).Records()
			for _, r := range records {
				take(string(r.Value))
			}
			if group != "" && len(records) > 0 {
				// A commit that fails shows as records that are read again.
				client.CommitRecords(context.WithoutCancel(ctx), records...)
			}
			client.AllowRebalance()
		}
		return nil
	},
}

// tally counts values. It is safe for concurrent use.
type tally struct {
	mu     sync.Mutex
	values []string
}

func (y *tally) take(value string) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.values = append(y.values, value)
}

func (y *tally) sorted() []string {
	y.mu.Lock()
	defer y.mu.Unlock()
	return slices.Sorted(slices.Values(y.values))
}

// crew runs clients in the background.
type crew struct {
	t       *testing.T
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newCrew(t *testing.T) *crew {
	c := &crew{t: t}
	c.ctx, c.cancel = context.WithCancel(t.Context())
	t.Cleanup(c.stop)
	return c
}

func (c *crew) start(name string, run func(context.Context) error) {
	c.running.Go(func() {
		if err := run(c.ctx); err != nil && !errors.Is(err, context.Canceled) {
			c.t.Errorf("%s: %v", name, err)
		}
	})
}

func (c *crew) stop() {
	c.cancel()
	c.running.Wait()
}

func (c *crew) load(f family, address string, sent *tally) {
	values := make(chan string)
	c.start(f.name+" producer", func(context.Context) error {
		err := f.produce(address, values)
		for range values { // The pacer must not block.
		}
		return err
	})
	c.start("pacer", func(ctx context.Context) error {
		defer close(values)
		for i := 0; ctx.Err() == nil; i++ {
			value := fmt.Sprint(f.name, "-", i)
			sent.take(value)
			values <- value
			time.Sleep(3 * time.Millisecond)
		}
		return nil
	})
}

func TestCutoverUnderLoad(t *testing.T) {
	t.Parallel()
	f := startFront(t, io.Copy)
	address := f.listener.Addr().String()
	source, sourceBackend := startBehind(t, f)
	target, targetBackend := startBehind(t, f)
	f.switchTo(sourceBackend)
	source.createTopic(cutoverTopic, cutoverPartitions)
	target.run("links create old --source %s --topics %s", source.address, cutoverTopic)

	producers, running, restarted := newCrew(t), newCrew(t), newCrew(t)
	sent, seen := new(tally), map[string]*tally{}
	consume := func(c *crew, f family, name, group string) {
		name = f.name + " " + name
		if seen[name] == nil {
			seen[name] = new(tally)
		}
		take := seen[name].take
		c.start(name, func(ctx context.Context) error { return f.consume(ctx, address, group, take) })
	}
	awaitMore := func(what string, count int) {
		for name, y := range seen {
			wait.For(t, name+" "+what, func() bool { return len(y.sorted()) >= count })
		}
	}
	for _, f := range families() {
		producers.load(f, address, sent)
		consume(running, f, "assigned", "")
		consume(running, f, "member", f.name+"-member")
		consume(restarted, f, "restarted", f.name+"-restarted")
	}
	awaitMore("to read from the source", 500)
	restarted.stop()

	target.run("mirrors promote %s --hold --execute", cutoverTopic)
	f.switchTo(targetBackend)
	// These start while their offsets may still be on the way.
	for _, f := range families() {
		consume(running, f, "restarted", f.name+"-restarted")
	}
	target.awaitWaitsFor(cutoverTopic, "the operator")
	if result, err := report.Mirrors.Get(limited(t), source.client, report.Query{}); err != nil || len(result.Rows) > 0 {
		t.Errorf("the source has %+v (%v), want no fence while the promotion is held", result.Rows, err)
	}
	target.run("mirrors promote %s --execute", cutoverTopic)
	awaitMore("to read what is written here", len(sent.sorted())+200)
	producers.stop()

	want := sent.sorted()
	if got := slices.Sorted(slices.Values(target.readCommitted(cutoverTopic))); !slices.Equal(got, want) {
		t.Fatalf("the topic has %d records, %d of them distinct; want the %d that were acknowledged", len(got), len(slices.Compact(got)), len(want))
	}
	for name, y := range seen {
		wait.For(t, name+" to read everything", func() bool { return len(slices.Compact(y.sorted())) == len(want) })
		if again := len(y.sorted()) - len(want); again != 0 {
			t.Errorf("%s has read %d records again", name, again)
		}
	}
}
