package rehearsal

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// goroutines is a program within the test.
type goroutines struct {
	running sync.WaitGroup
	ctx     context.Context
	cancel  context.CancelFunc
}

func newGoroutines(t testing.TB) *goroutines {
	g := new(goroutines)
	g.ctx, g.cancel = context.WithCancel(t.Context())
	t.Cleanup(g.kill)
	return g
}

// start closes the producer when the program is killed. A context does not end the wait for a record that was sent and not answered.
func (g *goroutines) start(producer *kgo.Client, run func(context.Context)) {
	g.running.Go(func() { run(g.ctx) })
	g.running.Go(func() {
		<-g.ctx.Done()
		producer.Close()
	})
}

func (*goroutines) ended() error { return nil }

func (g *goroutines) kill() {
	g.cancel()
	g.running.Wait()
}

// dyingNetwork fails for good between the first Produce request and its response.
type dyingNetwork struct {
	mu    sync.Mutex
	conns []net.Conn
	dead  bool
}

func (n *dyingNetwork) dial(ctx context.Context, network, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.dead {
		return nil, &net.OpError{Op: "dial", Net: network, Err: net.ErrClosed}
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		n.conns = append(n.conns, conn)
	}
	return conn, err
}

func (n *dyingNetwork) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key != kmsg.Produce.Int16() {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dead = true
	for _, conn := range n.conns {
		conn.Close()
	}
}

func (n *dyingNetwork) isDead() (bool, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dead, nil
}

func TestAProgramCanBeKilledWhileItsRecordIsUnanswered(t *testing.T) {
	c := testkit.Connect(t, []string{testkit.StartAll(t, testkit.AllOptions{}).Bootstrap})
	c.CreateTopic("results", 1, 1)
	ctx, cancel := context.WithTimeout(t.Context(), wait.DefaultLimit)
	defer cancel()
	network := new(dyingNetwork)
	producer := c.NewClient(kgo.Dialer(network.dial), kgo.WithHooks(network))
	context.AfterFunc(ctx, producer.Close) // This test must fail, and not hang.
	program := newGoroutines(t)
	program.start(producer, func(ctx context.Context) { producer.ProduceSync(ctx, &kgo.Record{Topic: "results"}) })
	wait.Within(ctx, t, "a Produce request", network.isDead)
	program.kill()
	testkit.Must(t, ctx.Err())
}
