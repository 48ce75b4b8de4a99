package gateway_test

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/rpc/transport"
	"chancery.example/chancery.git/services/testkit/wait"
)

func listening(listener string) metarecord.Endpoint {
	return metarecord.Endpoint{Name: listener, Host: "other", Port: 9092}
}

// twoListeners is a gateway with the listeners COMMON and ACME.
type twoListeners struct {
	*gateway.Gateway
	cluster *fake.Cluster
	clock   *clock
	cut     *cutOff
}

func startTwoListeners(t *testing.T) *twoListeners {
	c := fake.NewCluster(1)
	g := &twoListeners{cluster: c, clock: newClock(), cut: &cutOff{}}
	var err error
	g.Gateway, err = gateway.New(gateway.Config{NodeID: 1, Properties: map[string]string{
		"listeners": "COMMON://127.0.0.1:0,ACME://127.0.0.1:0", "listener.security.protocol.map": "COMMON:PLAINTEXT,ACME:PLAINTEXT",
		"connection.max.age.ms": "20",
	}}, gateway.Deps{
		Image: c.Image, Await: c.Await, Storage: c.Storage, Controller: c, Peers: g.cut, Now: g.clock.now,
		Buffers: transport.NewDebugBuffers(), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { g.Stop(context.Background()) })
	return g
}

func (g *twoListeners) connect(t *testing.T, listener string) *client {
	k := dialAt(t, g.Addresses()[listener])
	ask[*kmsg.MetadataResponse](k, metadataOf(12))
	return k
}

func TestConnectionsAreClosedOnlyForAGatewayThatCanTakeThem(t *testing.T) {
	t.Parallel()
	for reason, begin := range map[string]func(*testing.T, *twoListeners){
		"age": func(t *testing.T, g *twoListeners) {
			g.connect(t, "ACME") // A single connection cannot be divided.
			g.clock.advance(5 * time.Millisecond)
			g.cluster.AddGateway(3, "", listening("ACME"))
			awaitMetric(t, g.Gateway, spreadingMetric, 1)
			g.clock.advance(20 * time.Millisecond)
		},
		"the operator's request": func(t *testing.T, g *twoListeners) {
			if got := g.Spread(); got != 1 {
				t.Errorf("got %d connections to close, want 1", got)
			}
		},
		"withdrawal": func(t *testing.T, g *twoListeners) {
			g.cut.isolated.Store(true)
			t.Cleanup(g.StartWatching(t.Context()))
		},
		"stop": func(t *testing.T, g *twoListeners) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			g.HandOver(ctx)
		},
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			g := startTwoListeners(t)
			common := []*client{g.connect(t, "COMMON"), g.connect(t, "COMMON"), g.connect(t, "COMMON")}
			acme := g.connect(t, "ACME")
			g.cluster.AddGateway(2, "", listening("ACME"))
			begin(t, g)
			acme.closed()
			for _, k := range common {
				k.silent()
				ask[*kmsg.MetadataResponse](k, metadataOf(12))
			}
		})
	}
}

func TestAWithdrawnGatewayKeepsClientsUntilAnotherCanTakeThem(t *testing.T) {
	t.Parallel()
	g := startTwoListeners(t)
	g.cluster.AddGateway(2, "", listening("ACME"))
	acme := g.connect(t, "ACME")
	g.cut.isolated.Store(true)
	defer g.StartWatching(t.Context())()
	acme.closed()
	common := g.connect(t, "COMMON")
	common.silent()
	g.cluster.AddGateway(3, "", listening("COMMON"))
	common.closed()
}

// Without a time limit, any wait would be one of seconds, and would close the connection.
func TestTheLastGatewayOfItsClientsHandsNothingOver(t *testing.T) {
	t.Parallel()
	g := startTwoListeners(t)
	g.cluster.AddGateway(2, "", listening("ACME"))
	g.connect(t, "COMMON")
	g.HandOver(t.Context())
	g.connect(t, "COMMON")
}

// A load balancer that has not noticed the stop sends the client back.
func TestAHandOverAlsoMovesClientsThatComeBack(t *testing.T) {
	t.Parallel()
	g := startTwoListeners(t)
	g.cluster.AddGateway(2, "", listening("COMMON"))
	first := g.connect(t, "COMMON")
	g.clock.advance(time.Nanosecond)
	for range 2 { // They are closed later, and so leave the first one seconds to come back.
		g.connect(t, "COMMON")
	}
	var stopping sync.WaitGroup
	defer stopping.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second)
	defer cancel()
	stopping.Go(func() { g.HandOver(ctx) })
	first.closed()
	g.connect(t, "COMMON").closed()
	wait.For(t, "the port to close", func() bool {
		nc, err := net.Dial("tcp", g.Addresses()["COMMON"])
		if err == nil {
			nc.Close()
		}
		return err != nil
	})
}
