package e2e_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// zoned is a cluster with a storage node, a gateway and a tiering instance in each of the zones a, b and c.
type zoned struct{ *testkit.Operator }

var zoneNames = []string{"a", "b", "c"}

// in names a service's process in a zone.
func in(service, zone string) string {
	return fmt.Sprintf("%s-%d", service, slices.Index(zoneNames, zone)+1)
}

// sum adds up a metric's series whose labels contain a text, over some processes.
func (z zoned) sum(t *testing.T, metric, label string, processes ...string) (total float64) {
	t.Helper()
	for _, name := range processes {
		page := testkit.Metrics(t, z.Process(name).Addresses["admin"])
		for line := range strings.Lines(page) {
			if fields := strings.Fields(line); strings.HasPrefix(line, metric) && strings.Contains(line, label) {
				n, _ := strconv.ParseFloat(fields[len(fields)-1], 64)
				total += n
			}
		}
	}
	return total
}

// crossed is what all instances of a service have counted for a purpose.
func (z zoned) crossed(t *testing.T, service string, purpose string) float64 {
	t.Helper()
	return z.sum(t, "chancery_cross_zone_bytes_total", fmt.Sprintf("purpose=%q", purpose), service+"-1", service+"-2", service+"-3")
}

// readsOnlyFrom fails unless the storage node of one zone serves all that a function reads, by the nodes' own count.
func (z zoned) readsOnlyFrom(t *testing.T, zone string, read func()) {
	t.Helper()
	served := func() (bytes []float64) {
		for _, zone := range zoneNames {
			bytes = append(bytes, z.sum(t, "chancery_storage_bytes_out_total", "", in("storage", zone)))
		}
		return bytes
	}
	before := served()
	read()
	for i, after := range served() {
		// Coordinators and tiering instances read a little of their own.
		if got := after - before[i]; (got > 100_000) != (zoneNames[i] == zone) {
			t.Errorf("the node in zone %s served %.0f bytes, want all records from zone %s", zoneNames[i], got, zone)
		}
	}
}

// readZoned reads the first records of three partitions that fill has written, and fails on any error that reaches the client.
func readZoned(t *testing.T, bootstrap []string, topic string, records int64, opts ...kgo.Opt) {
	t.Helper()
	cl := testkit.ClientOf(t, bootstrap, append(opts, kgo.FetchMaxWait(100*time.Millisecond), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart()))...)
	defer cl.Close()
	awaitRecords(t, cl, map[int32]int64{}, records)
}

func awaitRecords(t *testing.T, cl *kgo.Client, next map[int32]int64, end int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for min(next[0], next[1], next[2]) < end {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("at the offsets %v of %d: %v", next, end, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != next[r.Partition] || string(r.Value) != string(tiered.Value(r.Offset)) {
				t.Fatalf("partition %d: got offset %d with %.20q, want offset %d", r.Partition, r.Offset, r.Value, next[r.Partition])
			}
			next[r.Partition]++
		})
	}
}

func TestZonesInCI(t *testing.T) {
	slots.Parallel(t)
	properties := tiered.Properties()
	// With one shard, two of the three tiering instances own nothing. A short read-ahead makes them ask for later aborts.
	properties["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
	properties["rsm.config.read.ahead.max.bytes"] = "1048576"
	z := zoned{testkit.StartOperator(t, testkit.PlaygroundOptions{
		Zones: 3, Gateways: 3, Tiering: 3, Controllers: 1, Coordinators: 1, NoNodePorts: true, Properties: properties,
	})}
	const topic, records = "orders", 300
	testkit.CreateTopics(t.Context(), t, testkit.AdminOf(t, z.Bootstrap), 3, 3, nil, topic)
	write := func(bootstrap []string, topic string, from, to int64) {
		for p := range int32(3) {
			tiered.Fill(t, bootstrap, topic, p, from, to)
		}
	}
	write(z.ZoneBootstrap("a"), topic, 0, records)

	t.Run("produce and replication are counted", func(t *testing.T) {
		const partitionBytes = records * 1024
		for _, c := range []struct {
			service string
			purpose string
			want    float64
		}{{"gateway", "produce", 2 * partitionBytes}, {"storage", "replication", 6 * partitionBytes}} {
			if got := z.crossed(t, c.service, c.purpose); got < c.want || got > 1.05*c.want {
				t.Errorf("%s: got %.0f bytes, want %.0f and at most 5%% more", c.purpose, got, c.want)
			}
		}
		out, err := z.Try("gateway-1", "chancery topics cross-zone -b gateway:9092 "+topic)
		if err != nil || strings.Count(out, " produce ") != 2 || strings.Count(out, " replication ") != 6 {
			t.Errorf("got %v and\n%s\nwant two flows from the gateway and six between nodes", err, out)
		}
	})
	t.Run("clients without settings", func(t *testing.T) {
		libraries := []clients.Client{clients.Franz{}, clients.Sarama{}, clients.KafkaGo{}}
		if confluent, err := clients.NewConfluent(); err == nil {
			libraries = append(libraries, confluent) // TestClientsInCI reports that it is missing.
		}
		for _, cl := range libraries {
			z.readsOnlyFrom(t, "b", func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var left atomic.Int64
				left.Store(3 * records)
				if err := cl.ReadAll(ctx, z.ZoneBootstrap("b"), []string{topic}, 3, func(clients.Consumed) bool { return left.Add(-1) > 0 }); left.Load() > 0 {
					t.Errorf("%s: %d records are missing: %v", cl.Name(), left.Load(), err)
				}
			})
		}
	})
	t.Run("clients with a rack reach gateways directly", func(t *testing.T) {
		// The first names the node that it means, the second does not, and the third gets a folded view.
		for _, versions := range []*kversion.Versions{kversion.Stable(), kversion.V3_9_0(), kversion.V2_3_0()} {
			z.readsOnlyFrom(t, "c", func() { readZoned(t, z.Bootstrap, topic, records, kgo.Rack("c"), kgo.MaxVersions(versions)) })
		}
		if consume, client := z.crossed(t, "gateway", "consume"), z.crossed(t, "gateway", "client"); consume+client > 0 {
			t.Errorf("got %.0f bytes to gateways and %.0f to clients in other zones, want none", consume, client)
		}
	})
	t.Run("a rack behind the address of another zone", func(t *testing.T) {
		z.readsOnlyFrom(t, "a", func() { readZoned(t, z.ZoneBootstrap("a"), topic, records, kgo.Rack("c")) })
		z.awaitFinding(t, topic, "address does not lead to it")
	})

	const tieredTopic, tieredRecords = "history", 2500
	var guest string
	t.Run("the remote tier", func(t *testing.T) {
		tiered.CreateTopic(t, z.Bootstrap, tieredTopic, 3, 3, nil)
		write(z.Bootstrap, tieredTopic, 0, tieredRecords)
		for p := range int32(3) {
			tiered.AwaitOffset(t, z.Bootstrap, tieredTopic, p, tiered.LatestTiered, 1500)
		}
		for _, zone := range zoneNames {
			if z.sum(t, "chancery_tiering_shards", "", in("tiering", zone)) == 0 {
				guest = zone
			}
			wait.Until(t, "remote reads in zone "+zone, func() error {
				readZoned(t, z.ZoneBootstrap(zone), tieredTopic, tieredRecords)
				if got := z.sum(t, "remote_fetch_bytes_total", "", in("tiering", zone)); got < 4<<20 {
					return fmt.Errorf("its instance has read %.0f bytes", got)
				}
				return nil
			})
		}
		tiered.TransactionsOverTheBorder(t, z.ZoneBootstrap(guest))
		if copied, read := z.crossed(t, "tiering", "copy"), z.crossed(t, "gateway", "cold_read"); copied+read > 0 {
			t.Errorf("got %.0f bytes copied and %.0f read between zones, want none", copied, read)
		}
	})
	t.Run("a zone loses its tiering instance", func(t *testing.T) {
		z.Kill(in("tiering", guest))
		readZoned(t, z.ZoneBootstrap(guest), tieredTopic, tieredRecords)
		write(z.Bootstrap, tieredTopic, tieredRecords, tieredRecords+1100)
		for p := range int32(3) {
			tiered.AwaitOffset(t, z.Bootstrap, tieredTopic, p, tiered.LatestTiered, tieredRecords)
		}
		z.awaitFinding(t, tieredTopic, "has no tiering instance for the reads")
		z.awaitFinding(t, tieredTopic, "has no tiering instance for the copies")
	})
	t.Run("a zone's replica hangs, and returns", func(t *testing.T) {
		cl := testkit.ClientOf(t, z.ZoneBootstrap("b"), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart()))
		next := map[int32]int64{}
		awaitRecords(t, cl, next, records)
		z.Pause("storage-2")
		write(z.ZoneBootstrap("a"), topic, records, 2*records)
		awaitRecords(t, cl, next, 2*records)
		z.awaitFinding(t, topic, "are out of sync")
		z.Resume("storage-2")
		wait.Until(t, "reads from zone b", func() error {
			before := z.sum(t, "chancery_cross_zone_bytes_total", `"consume"`, "gateway-2")
			write(z.ZoneBootstrap("a"), topic, next[0], next[0]+1)
			awaitRecords(t, cl, next, next[0]+1)
			if crossed := z.sum(t, "chancery_cross_zone_bytes_total", `"consume"`, "gateway-2") - before; crossed > 0 {
				return fmt.Errorf("%.0f bytes came from other zones", crossed)
			}
			return nil
		})
	})
}

// TestUpgradeWithZones runs new gateways and one new tiering instance beside old ones and old storage nodes, and then the reverse.
func TestUpgradeWithZones(t *testing.T) { testkit.FromEachRelease(t, upgradeWithZones) }

func upgradeWithZones(t *testing.T, released string) {
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{
		Zones: 3, Gateways: 3, Tiering: 3, Controllers: 1, NoNodePorts: true, Properties: tiered.Properties(), Binary: released,
	})
	z := zoned{o}
	end := int64(0)
	roll := func(binary, processes string) {
		o.Run("gateway-1", "chancery playground roll --data /tmp/pg --gateway-pause 0s --binary "+binary+" "+processes)
	}
	tiered.CreateTopic(t, z.Bootstrap, "history", 3, 3, nil)
	testkit.CreateTopics(t.Context(), t, testkit.AdminOf(t, z.Bootstrap), 3, 3, nil, "orders")
	check := func() {
		for p := range int32(3) {
			tiered.Fill(t, z.Bootstrap, "history", p, end, end+2200)
			tiered.Fill(t, z.Bootstrap, "orders", p, end, end+2200)
			tiered.AwaitOffset(t, z.Bootstrap, "history", p, tiered.EarliestLocal, end+1)
		}
		end += 2200
		for _, zone := range zoneNames {
			readZoned(t, z.ZoneBootstrap(zone), "history", end)
		}
		z.readsOnlyFrom(t, "b", func() { readZoned(t, z.ZoneBootstrap("b"), "orders", end) })
	}
	roll(testkit.Binary(t), "gateway-1 gateway-2 gateway-3 tiering-2")
	check()
	roll(testkit.Binary(t), "storage-2 tiering-1")
	roll(released, "gateway-1")
	check()
}

// awaitFinding waits until the diagnosis of a topic contains a text.
func (z zoned) awaitFinding(t *testing.T, topic, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	wait.Within(ctx, t, "a finding with "+text, func() (bool, error) {
		out, err := z.Try("gateway-1", "chancery diagnose -b gateway:9092 -o json --topic "+topic)
		return strings.Contains(out, text), err
	})
}
