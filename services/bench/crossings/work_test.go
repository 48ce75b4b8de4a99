package crossings

import (
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit/wait"
)

const recordBytes = 1 << 10

// load is a steady stream of records from a producer in each zone.
type load struct {
	bytesPerSecond int
	time           time.Duration
}

func (l load) recordsPerZone() int {
	return int(float64(l.bytesPerSecond)*l.time.Seconds()) / recordBytes / zones
}

func (l load) bytes() int64 { return int64(l.recordsPerZone()) * zones * recordBytes }

// latencies are collected from several goroutines.
type latencies struct {
	mu  sync.Mutex
	all []time.Duration
}

func (l *latencies) add(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, d)
}

func (l *latencies) quantile(q float64) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	slices.Sort(l.all)
	return l.all[int(q*float64(len(l.all)-1))].Round(10 * time.Microsecond)
}

// produce sends the load to all partitions in turn, as records with keys would go. Latencies count from when a record was due.
func (c *threeZones) produce(t testing.TB, topic string, a access, l load, opts ...kgo.Opt) (crossings float64, took *latencies) {
	t.Helper()
	clients, closeAll := c.eachZone(t, a, append([]kgo.Opt{kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(1 << 20)}, opts...)...)
	defer closeAll()
	value := make([]byte, recordBytes)
	rand.Read(value)
	took = &latencies{}
	return c.crossings(t, func() int64 {
		var pending sync.WaitGroup
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		began := time.Now()
		records := l.recordsPerZone()
		for i := range records {
			due := began.Add(l.time / time.Duration(records) * time.Duration(i))
			for time.Now().Before(due) {
				<-tick.C
			}
			for _, client := range clients {
				pending.Add(1)
				client.Produce(t.Context(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
					defer pending.Done()
					if err != nil {
						t.Errorf("produce to %s: %v", topic, err)
					}
					took.add(time.Since(due))
				})
			}
		}
		pending.Wait()
		return l.bytes()
	}), took
}

// consume has a consumer in each zone read the first records of every partition, up to the given offsets.
func (c *threeZones) consume(t testing.TB, topic string, a access, until kadm.ListedOffsets) float64 {
	t.Helper()
	clients, closeAll := c.eachZone(t, a, kgo.ConsumeTopics(topic))
	defer closeAll()
	ctx, cancel := context.WithTimeout(t.Context(), wait.DefaultLimit)
	defer cancel()
	return c.crossings(t, func() (bytes int64) {
		var all sync.WaitGroup
		var records int64
		until.Each(func(o kadm.ListedOffset) { records += o.Offset })
		for _, client := range clients {
			all.Go(func() {
				for left := records; left > 0; {
					fetches := client.PollFetches(ctx)
					if err := fetches.Err(); err != nil {
						t.Errorf("consume %s with %d records left: %v", topic, left, err)
						return
					}
					left -= int64(fetches.NumRecords())
				}
			})
		}
		all.Wait()
		return zones * records * recordBytes
	})
}

// fill writes a topic of small segments and returns its end offsets.
func (c *threeZones) fill(t testing.TB, topic string, l load) (crossings float64, took *latencies, end kadm.ListedOffsets) {
	t.Helper()
	c.CreateTopic(topic, partitions, zones, "segment.bytes=4194304")
	crossings, took = c.produce(t, topic, access{}, l)
	end, err := c.AdminClient.ListEndOffsets(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	return crossings, took, end
}

// copyToStore turns tiering on for a topic, and returns when all its records are in the store only.
func (c *threeZones) copyToStore(t testing.TB, topic string, end kadm.ListedOffsets) float64 {
	t.Helper()
	return c.crossings(t, func() int64 {
		before := c.store.BytesIn.Load()
		c.SetTopicConfig(topic, "remote.storage.enable", "true")
		c.SetTopicConfig(topic, "local.retention.ms", "1")
		awaitOffsets(t, topic+" to leave the disks",
			func() (kadm.ListedOffsets, error) { return c.AdminClient.ListLocalLogStartOffsets(t.Context(), topic) },
			func(partition int32) int64 { return end[topic][partition].Offset })
		return c.store.BytesIn.Load() - before
	})
}

// relayOptions are the producer settings that docs/production/relay.md recommends, in franz-go's terms.
var relayOptions = []kgo.Opt{kgo.ProducerLinger(100 * time.Millisecond)}

func (c *threeZones) createRelayedTopic(t testing.TB, topic string) {
	t.Helper()
	c.CreateTopic(topic, partitions, zones, "relay.enable=true")
}

// requestTimes collects how long produce requests take, which leaves out what records wait in the client.
type requestTimes struct{ latencies }

func (r *requestTimes) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if kmsg.Key(key) == kmsg.Produce {
		r.add(e.DurationE2E())
	}
}
