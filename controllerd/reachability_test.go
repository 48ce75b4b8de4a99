package controllerd_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"chancery.example/chancery.git/controllerd"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/transport"
	"chancery.example/chancery.git/services/testkit/wait"
)

// lossyDialer opens connections on which the calls to one address vanish.
type lossyDialer struct {
	*transport.Dialer
	cut atomic.Value
	// stale is the number of the last connection that a firewall has forgotten.
	dialed, stale atomic.Int64
}

type lossyConn struct {
	transport.Conn
	lost func() bool
}

func (d *lossyDialer) Dial(address string) (transport.Conn, error) {
	conn, err := d.Dialer.Dial(address)
	number := d.dialed.Add(1)
	return lossyConn{conn, func() bool { return d.cut.Load() == address || number <= d.stale.Load() }}, err
}

func (c lossyConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	if c.lost() {
		<-ctx.Done()
	}
	return c.Conn.Invoke(ctx, method, args, reply, opts...)
}

// startOnNetwork starts controllers behind gRPC servers, and gives the cluster a client whose links can be cut.
func startOnNetwork(t *testing.T, n int, sessionTimeout time.Duration) (*cluster, *lossyDialer) {
	t.Helper()
	c := newCluster(t, n)
	addresses := freeAddresses(t, n)
	var all sync.WaitGroup
	for i, address := range addresses {
		c.configs[i].Address = address
		c.configs[i].SessionTimeout = sessionTimeout
		c.configs[i].ElectionTimeout = 0
		server, err := transport.NewServer(address, transport.Options{}, testLogger(t))
		if err != nil {
			t.Fatal(err)
		}
		s, err := controllerd.New(c.configs[i], controllerd.Deps{Registrar: server, Dialer: c.dialer, Logger: testLogger(t)})
		if err == nil {
			err = server.Start(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = server.Stop(t.Context()) })
		all.Go(func() {
			if err := s.Start(t.Context()); err != nil {
				t.Error(err)
				return
			}
			c.controllers[i] = s
		})
	}
	all.Wait()
	wait.For(t, "ready controllers", func() bool {
		return !slices.ContainsFunc(c.controllers, func(s *controllerd.Server) bool { return s.Ready() != nil })
	})
	dialer := &lossyDialer{Dialer: c.dialer}
	var err error
	c.client, err = controllerclient.New(controllerclient.Config{Targets: addresses, Dialer: dialer, Logger: testLogger(t)})
	if err != nil {
		t.Fatal(err)
	}
	all.Go(func() { c.client.Watch(t.Context()) })
	t.Cleanup(func() {
		all.Wait()
		_ = c.client.Close()
	})
	return c, dialer
}

func TestCallsGoThroughAStandby(t *testing.T) {
	t.Parallel()
	c, dialer := startOnNetwork(t, 3, time.Hour)
	n := c.startNode(1)
	active := c.configs[c.active()].Address
	dialer.cut.Store(active)
	if topic := createTopic(c, "relayed", 1, 1); topic.ErrorCode != 0 || n.beat(false).IsFenced {
		t.Fatalf("got %+v, want a created topic and a node in service", topic)
	}
	unreachable := func() bool {
		return slices.ContainsFunc(c.client.Unreachable(), func(l controllerclient.BrokenLink) bool { return l.Address == active })
	}
	wait.For(t, "the broken link to be named", unreachable)
	dialer.cut.Store("")
	wait.For(t, "the link to work again", func() bool { return !unreachable() })
}

func TestForgottenConnectionIsReplaced(t *testing.T) {
	t.Parallel()
	c, dialer := startOnNetwork(t, 1, time.Hour)
	n := c.startNode(1)
	dialer.stale.Store(dialer.dialed.Load())
	if n.beat(false).IsFenced {
		t.Error("got a fenced node, want it in service")
	}
}

func TestDeafControllerHandsOver(t *testing.T) {
	t.Parallel()
	c, dialer := startOnNetwork(t, 3, 6*time.Second)
	n := c.startNode(1)
	first := c.active()
	n.await("the node in service", func(i *metadata.Image) bool { return !i.Broker(1).Fenced })
	dialer.cut.Store(c.configs[first].Address)
	wait.For(t, "another active controller", func() bool {
		if n.follower.Image().Broker(1).Fenced {
			t.Fatal("got a fenced node, want it in service")
		}
		return c.active() != first
	})
	if n.beat(false).IsFenced {
		t.Error("got a fenced node, want it in service")
	}
}
