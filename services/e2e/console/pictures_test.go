//go:build browser

package console

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

var traffic = flag.Duration("traffic", 0, "take the manual's pictures after this much traffic")

func TestPictures(t *testing.T) {
	if *traffic == 0 {
		t.Skip("run make pictures")
	}
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Gateways: 1, Controllers: 1, Coordinators: 1, Properties: properties{"default.replication.factor": "3", "offsets.topic.num.partitions": "3"}})
	c := &consoleServer{t: t, url: consoleOf(t, p, "gateway-1"), Cluster: testkit.Connect(t, p.Bootstrap[:1], kgo.ClientID("storefront"))}
	t.Log("the console is at", c.url)
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for i, flow := range [][2]string{{"orders", "fraud-check"}, {"payments", "ledger"}, {"shipments", "notifications"}, {"returns", "warehouse"}} {
		c.topic(flow[0], int32(6/(i+1)))
		consumer := connect(t, p.Bootstrap[0], kgo.ClientID(flow[1]+"-1"), kgo.ConsumerGroup(flow[1]), kgo.ConsumeTopics(flow[0]))
		wg.Go(func() { c.trade(flow[0], 300/float64(1+i*i)) })
		wg.Go(func() {
			for t.Context().Err() == nil {
				consumer.PollFetches(t.Context())
			}
		})
	}
	// billing stops a minute before the pictures.
	time.Sleep(*traffic - time.Minute)
	ends, err := c.AdminClient.ListEndOffsets(t.Context(), "orders")
	check(t, err)
	check(t, c.AdminClient.CommitAllOffsets(t.Context(), "billing", ends.Offsets()))
	time.Sleep(time.Minute)
	t.Setenv("VICTIM", fmt.Sprint(p.Process("storage-3").PID))
	runScript(t, "pictures.js", c.url)
}

func TestTourPictures(t *testing.T) {
	if *traffic == 0 {
		t.Skip("run make pictures")
	}
	for page, part := range tourParts {
		t.Run(page, func(t *testing.T) {
			part(t, func(console string) {
				time.Sleep(*traffic / 6) // The plots and the rates need some history.
				t.Setenv("PAGE", page)
				runScript(t, "pictures.js", console)
			})
		})
	}
}

// trade produces made-up orders at a rate that swells and fades.
func (c *consoleServer) trade(topic string, perSecond float64) {
	cities := []string{"Lisbon", "Oslo", "Zürich", "Kraków", "Dublin", "Turin"}
	for second, id := 0.0, 10_000; c.t.Context().Err() == nil; second++ {
		for range int(perSecond * (1 + 0.35*math.Sin(second/37) + 0.15*math.Sin(second/9))) {
			id++
			r := kgo.KeyStringRecord(fmt.Sprint("customer-", 100+rand.N(60)),
				fmt.Sprintf(`{"order":%d,"amount":%.2f,"city":%q,"express":%t}`, id, rand.ExpFloat64()*60, cities[rand.N(len(cities))], id%5 == 0))
			r.Topic = topic
			c.Client.Produce(c.t.Context(), withHeader(r, "trace-id", fmt.Sprintf("%016x", rand.Uint64())), nil)
		}
		time.Sleep(time.Second)
	}
}
