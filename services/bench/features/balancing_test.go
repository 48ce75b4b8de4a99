package features_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	generator "chancery.example/chancery.git/services/admin/load"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// BenchmarkMoves fills a fourth node four times: by a drain beside a producer, on an idle cluster, by plain reassignments, which nothing
// paces, and by a rebuild beside a producer.
func BenchmarkMoves(b *testing.B) {
	const historyBytes, partitions, baseline = 1 << 30, 12, 15 * time.Second
	c := testkit.StartBalanced(b, testkit.PlaygroundOptions{Properties: map[string]string{"balancer.cooldown.ms": "0", "log.segment.delete.delay.ms": "0"}})
	c.Expect("chancery topics create history live -p 12 -r 3", "created")
	client := []kgo.Opt{kgo.SeedBrokers(c.Bootstrap...), kgo.RecordPartitioner(kgo.RoundRobinPartitioner())}
	history := generator.Load{Client: client, Topic: "history", RecordBytes: 16 << 10, MaxBytes: historyBytes}
	if err := history.Produce(b.Context(), func(int, time.Duration) {}); err != nil {
		b.Fatal(err)
	}
	// fillRate times the middle of a fill, between a tenth and nine tenths of the node's share.
	fillRate := func(start func(), begun func()) float64 {
		const share = 0.75 * historyBytes
		received := func() float64 { return c.Metric("storage-4", "chancery_storage_replication_bytes_in_total") }
		before := received()
		reach := func(part float64) (at time.Time, bytes float64) {
			ctx, cancel := context.WithTimeout(b.Context(), 10*time.Minute)
			defer cancel()
			wait.Within(ctx, b, "node 4 to fill", func() (bool, error) {
				time.Sleep(50 * time.Millisecond) // A scrape costs CPU.
				bytes = received() - before
				return bytes > part*share, nil
			})
			return time.Now(), bytes
		}
		start()
		from, first := reach(0.1)
		begun()
		to, last := reach(0.9)
		return (last - first) / to.Sub(from).Seconds() / 1e6
	}

	var meter generator.Meter
	produce := func() (stop func()) {
		producing, cancel := context.WithCancel(b.Context())
		produced := make(chan error, 1)
		go func() {
			produced <- generator.Load{Client: client, Topic: "live", RecordBytes: 1 << 10, BytesPerSecond: 512 << 10}.Produce(producing, meter.Observe)
		}()
		return func() {
			cancel()
			if <-produced != nil {
				b.Fatal("the producer has failed")
			}
		}
	}
	stop := produce()
	c.Expect("chancery balancer pause", "paused")
	c.AddStorage("")
	time.Sleep(baseline / 3)
	meter.Take()
	time.Sleep(baseline)
	usual := meter.Take().Quantile(0.99)
	drain := func() { c.Expect("chancery balancer resume && chancery nodes drain 1 --execute --no-wait", "") }
	b.ReportMetric(fillRate(drain, func() { meter.Take() }), "drain-MB/s")
	b.ReportMetric(float64(meter.Take().Quantile(0.99))/float64(usual), "p99-ratio")
	b.ReportMetric(float64(usual.Microseconds())/1000, "usual-p99-ms")
	stop()

	// The drain must end first, since the target of a cancelled move is avoided for a while.
	c.Await("the drain to end", func(s *testkit.BalancerStatus) bool { return s.Rests() && s.Nodes[0].Now.Replicas == 0 })
	c.Expect("chancery topics delete live && chancery nodes undrain 1", "deleted")
	c.Expect("chancery nodes drain 4 --execute", "Moved ")
	b.ReportMetric(fillRate(func() { c.Expect("chancery nodes undrain 4", "") }, func() {}), "idle-MB/s")

	c.AwaitFourth()
	var again kadm.AlterPartitionAssignmentsReq
	for p, replicas := range c.Placement("history")["history"][:partitions] {
		if slices.Contains(replicas, 4) {
			again.Assign("history", int32(p), replicas)
		}
	}
	c.Expect("chancery nodes drain 4 --execute && chancery balancer pause && chancery nodes undrain 4", "Moved ")
	b.ReportMetric(fillRate(func() {
		if _, err := c.Adm.AlterPartitionAssignments(b.Context(), again); err != nil {
			b.Fatal(err)
		}
	}, func() {}), "unpaced-MB/s")

	c.Expect("chancery balancer resume && chancery nodes drain 4 --execute", "Moved ")
	c.Expect("chancery balancer pause && chancery topics create live -p 12 -r 3 && chancery nodes undrain 4", "")
	c.Stop("storage-3")
	defer produce()()
	time.Sleep(baseline)
	b.ReportMetric(fillRate(func() { c.Expect("chancery balancer resume", "") }, func() { meter.Take() }), "rebuild-MB/s")
	b.ReportMetric(float64(meter.Take().Quantile(0.99))/float64(usual), "rebuild-p99-ratio")
}
