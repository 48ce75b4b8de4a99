package diagnosis

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// keepBusy writes, reads and commits until the test ends. Its clients outlast every fault, so their errors do not matter.
func (c *diagnosed) keepBusy() {
	c.CreateTopic("orders", 3, 3)
	producer := c.NewClient(kgo.DefaultProduceTopic("orders"))
	consumer := c.NewClient(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.AutoCommitInterval(200*time.Millisecond))
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	clients.Go(func() {
		pace := time.NewTicker(50 * time.Millisecond)
		defer pace.Stop()
		for i := int32(0); ctx.Err() == nil; i++ {
			producer.Produce(ctx, &kgo.Record{Partition: i % 3, Value: []byte("order")}, nil)
			<-pace.C
		}
	})
	clients.Go(func() {
		for ctx.Err() == nil {
			consumer.PollFetches(ctx)
		}
	})
	c.t.Cleanup(func() {
		cancel()
		clients.Wait()
	})
}

func TestEveryProcessIsNamedWhenItDiesHangsOrIsSlow(t *testing.T) {
	slots.Parallel(t)
	for _, load := range []string{"empty", "busy"} {
		t.Run(load, func(t *testing.T) {
			c := startProcesses(t, testkit.PlaygroundOptions{Storage: 3, Gateways: 2, Coordinators: 2, Tiering: 1, Mirroring: 1},
				"remote.log.storage.system.enable=true", "broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=300")
			if load == "busy" {
				c.keepBusy()
			}
			// Like the console, the diagnosis reaches every broker through one gateway.
			c.Client = c.NewClient(kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, c.bootstrap[0])
			}))
			c.awaitHealthy()
			for _, p := range []struct{ name, down, slow string }{
				{"storage-3", `node-down: [^\n]*node 3 is fenced`, `slow-node: [^\n]*node 3`},
				{"coordinator-2", `service-missing: 1 coordinator missing`, `slow-process: [^\n]*process of coordinator`},
				{"tiering-1", `service-missing: 1 tiering instance missing`, `slow-process: [^\n]*process of tiering instance`},
				{"mirroring-1", `service-missing: 1 mirroring instance missing`, `slow-process: [^\n]*process of mirroring instance`},
				{"gateway-2", `service-missing: 1 gateway missing`, `slow-process: [^\n]*process of gateway \S+/2 `},
				{"controller-1", `no-controller: `, `slow-process: [^\n]*process of controller`},
			} {
				for _, fault := range []struct {
					name, want string
					begin      func() (end func())
				}{
					{"slow", p.slow, func() func() { return c.Slow(p.name) }},
					{"hung", p.down, func() func() { c.Pause(p.name); return func() { c.Resume(p.name) } }},
					{"killed", p.down, func() func() { c.Kill(p.name); return func() { c.Restart(p.name) } }},
				} {
					t.Log(p.name, "is", fault.name)
					func() {
						defer fault.begin()()
						c.await(fault.want, c.findings)
					}()
					c.awaitHealthy()
				}
			}
		})
	}
}
