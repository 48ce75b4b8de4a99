package restore

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestRequestsDoNotGrowWithPartitions(t *testing.T) {
	slots.Parallel(t)
	s, d, _ := newBucket(t).single()
	perPoint := func(active int32) float64 {
		s.awaitPoint()
		requests := d.count("/recovery/|^list ")
		points := d.count("^put .*/points/")
		for range 4 {
			var records []*kgo.Record
			for number := range active {
				records = append(records, &kgo.Record{Topic: "active", Partition: number})
			}
			testkit.Must(t, s.Client.ProduceSync(t.Context(), records...).FirstErr())
			s.awaitPoint()
		}
		return float64(d.count("/recovery/|^list ")-requests) / float64(d.count("^put .*/points/")-points)
	}
	s.create("active", 50)
	few := perPoint(1)
	s.create("idle", 500)
	for number := range int32(500) {
		s.Client.Produce(t.Context(), &kgo.Record{Topic: "idle", Partition: number}, nil)
	}
	testkit.Must(t, s.Client.Flush(t.Context()))
	if many := perPoint(50); many > few+2 {
		t.Errorf("a point takes %.1f requests with 50 active and 500 idle partitions, and %.1f with one", many, few)
	}
}

func TestTheBucketKeepsOnlyWhatPointsNeed(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, d, _ := b.single("recovery.points.interval.ms=200", "recovery.points.retention.ms=3000")
	s.create("quiet", 1)
	s.write("quiet", "q=quiet-record")
	s.create("table", 1, compacted...)
	s.write("table", "k=replaced-value", "gone=deleted-value")
	s.create("history", 1, tiered...)
	s.write("history", "h=trimmed-record")
	s.awaitRemote("history")
	s.create("short", 1, "retention.ms=500", "segment.ms=300")
	s.write("short", "s=expired-record")
	s.awaitPoint()
	first := b.objects("/recovery/")
	s.write("table", "k=current", "gone")
	s.run("topics", "trim", "history", "--before", "end", "--execute")
	wait.Until(t, "old records and objects to leave the bucket", func() error {
		s.write("table", "tick=1")
		s.write("short", "tick=1")
		left := slices.Concat(b.holding("-value"), b.holding("trimmed-record"), b.holding("expired-record"))
		for _, o := range first {
			// A shared pack stays for as long as all its records are needed. One with a deleted record is found by its text, above.
			mayStay := strings.Contains(o.Key, "/clusters/") || strings.Contains(o.Key, "/packs/shared/")
			if !mayStay && len(b.objects(o.Key)) > 0 {
				left = append(left, o.Key)
			}
		}
		if len(left) > 0 {
			return fmt.Errorf("got %q", left)
		}
		return nil
	})

	// A lost pack is copied again, and a store that is away keeps nobody waiting.
	for _, key := range b.holding("quiet-record") {
		b.remove(key)
	}
	wait.For(t, "the quiet topic to be copied again", func() bool { return len(b.holding("quiet-record")) > 0 })
	s.awaitPoint()
	d.Script(func(string, *http.Request) s3.Fault { return s3.Fault{Hang: true} })
	producer := s.NewClient(kgo.TransactionalID("during-the-outage"))
	for range 3 {
		testkit.Must(t, producer.BeginTransaction())
		testkit.Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "short"}).FirstErr())
		testkit.Must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	}
	s.has("quiet", "0:q=quiet-record")
	restored, _, _ := b.single("recovery.restore.nodes=1", b.checked())
	restored.has("quiet", "0:q=quiet-record")
	if got := restored.table("table"); !maps.Equal(got, map[string]string{"k": "current", "tick": "1"}) {
		t.Errorf("got the table %v", got)
	}
}

func TestPointsThatAreOffCostNothing(t *testing.T) {
	slots.Parallel(t)
	s, d, _ := newBucket(t).single("recovery.points.enable=false")
	s.create("history", 1, tiered...)
	s.write("history", "a=1")
	s.awaitRemote("history")
	s.refuses([]string{"topics", "restore", "history", "--as", "x"}, "recovery.points.enable")
	if n := d.count("/recovery/"); n > 0 {
		t.Errorf("got %d requests for recovery points, want none", n)
	}
}

// BenchmarkLatency compares two clusters that take turns, one with a point each second and one without. Run it with -benchtime 1x.
func BenchmarkLatency(bench *testing.B) {
	const turns, turnTime = 10, 3 * time.Second
	var commits, produces [2][]time.Duration
	var clients [2][2]*kgo.Client
	for i, on := range []string{"false", "true"} {
		s, _, _ := newBucket(bench).replicated(testkit.PlaygroundOptions{Gateways: 1, Tiering: 1},
			"recovery.points.enable="+on, "remote.log.manager.task.interval.ms=30000", "recovery.points.interval.ms="+*benchInterval)
		s.create("load", 12)
		clients[i] = [2]*kgo.Client{s.NewClient(), s.NewClient(kgo.TransactionalID("load"))}
	}
	value := make([]byte, 1024)
	for turn := range 2*turns + 2 {
		i := turn % 2
		ctx := bench.Context()
		plain := clients[i][0]
		transactional := clients[i][1]
		for began, n := time.Now(), int32(0); time.Since(began) < turnTime; n++ {
			first := time.Now()
			testkit.Must(bench, plain.ProduceSync(ctx, &kgo.Record{Topic: "load", Partition: n % 12, Value: value}).FirstErr())
			second := time.Now()
			testkit.Must(bench, transactional.BeginTransaction())
			transactional.Produce(ctx, &kgo.Record{Topic: "load", Partition: n % 12, Value: value}, nil)
			transactional.Produce(ctx, &kgo.Record{Topic: "load", Partition: (n + 1) % 12, Value: value}, nil)
			testkit.Must(bench, errors.Join(transactional.Flush(ctx), transactional.EndTransaction(ctx, kgo.TryCommit)))
			if turn >= 2 {
				produces[i] = append(produces[i], second.Sub(first))
				commits[i] = append(commits[i], time.Since(second))
			}
		}
	}
	for name, samples := range map[string][2][]time.Duration{"produce": produces, "transaction": commits} {
		p99 := func(all []time.Duration) float64 {
			return slices.Sorted(slices.Values(all))[len(all)*99/100].Seconds() * 1000
		}
		bench.ReportMetric(p99(samples[0]), name+"-off-p99-ms")
		bench.ReportMetric(p99(samples[1]), name+"-on-p99-ms")
	}
}

var benchInterval = flag.String("interval", "1000", "recovery.points.interval.ms of BenchmarkLatency")

// BenchmarkRestore measures the time until a restored cluster serves, for two amounts of tiered history. Run it with -benchtime 1x.
func BenchmarkRestore(bench *testing.B) {
	record := "k=" + strings.Repeat("x", 1<<19)
	for _, mebibytes := range []int{16, 1024} {
		b := newBucket(bench)
		s, _, process := b.single()
		s.create("history", 1, "remote.storage.enable=true", "local.retention.ms=1", "segment.ms=2000", "segment.bytes=8388608")
		for range mebibytes / 16 {
			s.write("history", slices.Repeat([]string{record}, 32)...)
		}
		s.awaitRemote("history")
		s.awaitPoint()
		process.Stop()
		began := time.Now()
		_, _, restored := b.single("recovery.restore.nodes=1")
		bench.ReportMetric(time.Since(began).Seconds(), fmt.Sprintf("%d-MiB-s", mebibytes))
		restored.Stop()
	}
}
