package restore

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/wait"
)

// writeToEach adds one record to each partition of a topic.
func (s *site) writeToEach(ctx context.Context, topic string, partitions int32, key, value []byte) error {
	records := make([]*kgo.Record, partitions)
	for number := range partitions {
		records[number] = &kgo.Record{Topic: topic, Partition: number, Key: key, Value: value}
	}
	return s.Client.ProduceSync(ctx, records...).FirstErr()
}

// BenchmarkAtomicPoints counts the atomic points while the cleaner keeps replacing what a slow store is yet to get. Run it with
// -benchtime 1x.
func BenchmarkAtomicPoints(bench *testing.B) {
	const (
		partitions = 200
		keys       = 5
		points     = 100
	)
	s, d, _ := newBucket(bench).single()
	d.Script(func(string, *http.Request) s3.Fault { return s3.Fault{FirstByteDelay: 200 * time.Millisecond} })
	s.create("table", partitions, compacted...)
	ctx, stop := context.WithCancel(bench.Context())
	defer stop()
	var writing errgroup.Group
	writing.Go(func() error {
		ticks := time.Tick(200 * time.Millisecond)
		for round := 0; ctx.Err() == nil; round++ {
			if err := s.writeToEach(bench.Context(), "table", partitions, fmt.Append(nil, round%keys), make([]byte, 1024)); err != nil {
				return err
			}
			<-ticks
		}
		return nil
	})

	s.awaitPoint()
	state := s.state()
	atomic := 0
	for range points {
		state = s.awaitPointAfter(state)
		if state.NewestAtomic.Equal(state.Newest) {
			atomic++
		} else {
			bench.Log(state.Doubt)
		}
	}
	stop()
	testkit.Must(bench, writing.Wait())
	ends, err := s.AdminClient.ListEndOffsets(bench.Context(), "table")
	testkit.Must(bench, err)
	bench.ReportMetric(100*float64(atomic)/points, "%-atomic")
	bench.ReportMetric(100-100*float64(len(s.read("table")))/float64(partitions*ends["table"][0].Offset), "%-compacted")
}

// awaitPointAfter waits for the next point, atomic or not.
func (s *site) awaitPointAfter(last report.RecoveryState) (next report.RecoveryState) {
	wait.For(s.t, "the next recovery point", func() bool {
		next = s.state()
		return next.Newest.After(last.Newest)
	})
	return next
}

// BenchmarkUntieredRestore restores 1 GiB that is not tiered, and of which many points have each copied a part. Run it with
// -benchtime 1x.
func BenchmarkUntieredRestore(bench *testing.B) {
	const (
		size   = 1 << 30
		points = 16
	)
	for _, partitions := range []int32{128, 2048} {
		bench.Run(fmt.Sprint(partitions), func(bench *testing.B) {
			b := newBucket(bench)
			s, _, process := b.single()
			s.create("orders", partitions)
			value := make([]byte, size/points/partitions)
			for range points {
				testkit.Must(bench, s.writeToEach(bench.Context(), "orders", partitions, nil, value))
				s.awaitPoint()
			}
			process.Stop()

			began := time.Now()
			restored, d, _ := b.single("recovery.restore.nodes=1")
			bench.ReportMetric(time.Since(began).Seconds(), "s")
			bench.ReportMetric(float64(d.count("^get .*/recovery/")), "GETs")
			bench.ReportMetric(float64(len(b.objects("/recovery/"))), "objects")
			ends, err := restored.AdminClient.ListEndOffsets(bench.Context(), "orders")
			testkit.Must(bench, err)
			for number := range partitions {
				if got := ends["orders"][number].Offset; got != points {
					bench.Fatalf("partition %d has %d records, want %d", number, got, points)
				}
			}
		})
	}
}
