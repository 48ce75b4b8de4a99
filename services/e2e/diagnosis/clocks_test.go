package diagnosis

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestWrongClocksDeleteAndStopNothing(t *testing.T) {
	slots.Parallel(t)
	const years = 2 * 365 * 24 * time.Hour
	ahead := testkit.WithWrongClock(t, testkit.Binary(t), testkit.WrongClock{Ahead: years})
	behind := testkit.WithWrongClock(t, testkit.Binary(t), testkit.WrongClock{Ahead: -years})
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Properties: map[string]string{
		"log.retention.check.interval.ms": "100", "offsets.retention.check.interval.ms": "100",
		"log.message.timestamp.before.max.ms": "0", // Internal topics must ignore it.
	}})
	roll := func(name, binary string) {
		testkit.Run(t, "playground", "roll", name, "--data", p.Dir(), "--binary", binary)
	}
	prints := printsEventually(t, p)
	c := testkit.Connect(t, p.Bootstrap)
	produce := func(topic string, age time.Duration) {
		c.CreateTopic(topic, 1, 1, fmt.Sprint("message.timestamp.before.max.ms=", years.Milliseconds()))
		c.Must(c.Client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("kept"), Timestamp: time.Now().Add(-age)}).FirstErr())
	}
	produce("orders", 0)

	roll("storage-1", ahead)
	roll("coordinator-1", behind)
	c.Commit("readers", "orders", 1)
	prints("diagnose", `clock: node 1 on \S+ has 2\S+, but the cluster has 2\S+`)
	prints("diagnose", `clock: coordinator `)

	roll("coordinator-1", testkit.Binary(t))
	produce("expired", years/2)
	prints("topics describe expired -o json", `"start_offset": ?1`)
	prints("consume orders -o value", `^kept\n$`)
	prints("groups describe readers", `orders:0 +1 `)
}
