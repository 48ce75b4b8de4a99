package crossings

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The example that is priced: 100 MiB/s in and three consumer groups for 30 days, at Amazon's list prices.
const (
	exampleBytesPerSecond = 100 << 20
	exampleGroups         = 3
	monthSeconds          = 30 * 24 * 3600
	// dollarsPerCrossing is the price of sending the whole input between zones once, at $0.02 for a GiB.
	dollarsPerCrossing = 0.02 * exampleBytesPerSecond / (1 << 30) * monthSeconds
	dollarsPerPut      = 0.005 / 1000
	dollarsPerGet      = 0.0004 / 1000
	// relayObjectBytes is the size at which the relay closes an object before its time.
	relayObjectBytes = 8 << 20
)

var (
	steady   = load{bytesPerSecond: 24 << 20, time: 15 * time.Second}
	moderate = load{bytesPerSecond: 6 << 20, time: 15 * time.Second}
	light    = load{bytesPerSecond: 600 << 10, time: 15 * time.Second}
)

// BenchmarkZones prints what crosses between zones, the latencies that go with it, and what a month of that costs.
func BenchmarkZones(b *testing.B) {
	c := start(b, realStore)
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "\nwork\tbytes between zones for each byte\tp50\tp99")
	row := func(work string, crossings float64, took *latencies) {
		fmt.Fprintf(table, "%s\t%.3f\t", work, crossings)
		if took != nil {
			fmt.Fprintf(table, "%v\t%v", took.quantile(0.5), took.quantile(0.99))
		} else {
			fmt.Fprint(table, "\t")
		}
		fmt.Fprintln(table)
	}
	timing := func(work string, took *latencies) {
		fmt.Fprintf(table, "%s\t\t%v\t%v\n", work, took.quantile(0.5), took.quantile(0.99))
	}
	month := func(shape string, crossings, requestDollars float64) {
		fmt.Fprintf(table, "a month of 100 MiB/s and three groups, %s\t%.2f: $%.0f for zones, $%.0f for relay requests\t\t\n",
			shape, crossings, crossings*dollarsPerCrossing, requestDollars)
	}

	produced, took, end := c.fill(b, "orders", steady)
	row("produce", produced, took)
	var consumed float64
	for i, consumer := range consumers {
		crossings := c.consume(b, "orders", consumer.access, end)
		row("consume, "+consumer.name, crossings, nil)
		if i == 0 {
			consumed = crossings
		}
	}
	copied := c.copyToStore(b, "orders", end)
	row("copy to the store", copied, nil)
	row("remote read", c.consume(b, "orders", access{}, end), nil)
	leader, followers := c.quietTopic(b)
	timing("a quiet topic, to a consumer in the leader's zone", leader)
	timing("a quiet topic, to consumers in the other zones", followers)
	month("as installed", produced+exampleGroups*consumed+copied, 0)
	if os.Getenv("CHANCERY_RELEASED_BINARY") != "" {
		return
	}

	c.createRelayedTopic(b, "relayed")
	var moderateRequests, requests requestTimes
	relayed, took := c.produce(b, "relayed", access{}, moderate, append(relayOptions, kgo.WithHooks(&moderateRequests))...)
	row("produce a quarter of that with the relay", relayed, took)
	timing("  its requests alone", &moderateRequests.latencies)
	before := c.store.Stats().Requests
	relayed, took = c.produce(b, "relayed", access{}, steady, append(relayOptions, kgo.WithHooks(&requests))...)
	after := c.store.Stats().Requests
	puts := float64(after["put"] - before["put"])
	gets := float64(after["get"] - before["get"])
	row(fmt.Sprintf("produce with the relay, %.1f PUTs a second and %.2f GETs for each", puts/steady.time.Seconds(), gets/puts), relayed, took)
	timing("  its requests alone", &requests.latencies)
	c.CreateTopic("plain", partitions, zones)
	timing("a light producer beside that load without the relay", c.beside(b, "plain"))
	timing("a light producer beside that load with the relay", c.beside(b, "relayed"))
	objectsPerSecond := max(puts/steady.time.Seconds(), float64(exampleBytesPerSecond)/relayObjectBytes)
	month("with the relay", relayed+exampleGroups*consumed+copied, objectsPerSecond*monthSeconds*(dollarsPerPut+gets/puts*dollarsPerGet))
}

// beside returns the latencies of a light producer to a topic of its own, while the steady load goes to the given one.
func (c *threeZones) beside(b *testing.B, busyTopic string) *latencies {
	topic := "beside-" + busyTopic
	c.CreateTopic(topic, partitions, zones)
	var busy sync.WaitGroup
	defer busy.Wait()
	busy.Go(func() { c.produce(b, busyTopic, access{}, steady, relayOptions...) })
	_, took := c.produce(b, topic, access{}, light, kgo.ProducerLinger(0))
	return took
}

// quietTopic returns how long single records take from their producer to consumers in the leader's zone, and in the others.
func (c *threeZones) quietTopic(b *testing.B) (leader, followers *latencies) {
	const topic, records, pause = "quiet", 100, 70 * time.Millisecond
	c.CreateTopic(topic, 1, zones)
	described, err := c.AdminClient.ListTopics(b.Context(), topic)
	if err != nil {
		b.Fatal(err)
	}
	clients, closeAll := c.eachZone(b, access{rack: true}, kgo.ConsumeTopics(topic), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))
	defer closeAll()
	leader = &latencies{}
	followers = &latencies{}
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for i := range records + 1 {
		<-tick.C
		sent := time.Now()
		clients[0].Produce(b.Context(), kgo.StringRecord("x"), nil)
		var all sync.WaitGroup
		for zone, client := range clients {
			all.Go(func() {
				if err := client.PollRecords(b.Context(), 1).Err(); err != nil {
					b.Error(err)
				}
				switch {
				case i == 0: // The clients connect first.
				case int32(zone+1) == described[topic].Partitions[0].Leader:
					leader.add(time.Since(sent))
				default:
					followers.add(time.Since(sent))
				}
			})
		}
		all.Wait()
	}
	return leader, followers
}
