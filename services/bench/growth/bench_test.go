package growth

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/testkit/wait"
)

// Each benchmark does a fixed amount of work, so run them with -benchtime 1x.

// BenchmarkFetch has five consumers that each read all partitions, to which 100 records a second are written in total.
func BenchmarkFetch(b *testing.B) {
	for _, partitions := range []int{200, 2000, 10000} {
		b.Run(fmt.Sprint("all/", partitions), func(b *testing.B) { benchmarkFetch(b, startSingle(b).measured, partitions) })
		b.Run(fmt.Sprint("split/", partitions), func(b *testing.B) { benchmarkFetch(b, startSplit(b), partitions) })
	}
}

func benchmarkFetch(b *testing.B, c *measured, partitions int) {
	const records = 500
	all := c.create(partitions/100, 100, 1)
	producer := c.dial()
	latencies := make([][]time.Duration, 5)
	var consumers sync.WaitGroup
	epoch := time.Now()
	for i := range latencies {
		s := c.consume(16, all)
		s.drain(b)
		consumers.Go(func() {
			for size := len(batchOf(make([]byte, 8))); len(latencies[i]) < records; {
				got, err := s.poll(500 * time.Millisecond)
				if err != nil {
					b.Error(err)
					return
				}
				for _, p := range got {
					for batch := range slices.Chunk(p.RecordBatches, size) {
						// Only the count of headers follows the value.
						latencies[i] = append(latencies[i], time.Since(epoch)-time.Duration(binary.BigEndian.Uint64(batch[size-9:])))
					}
				}
			}
		})
	}
	began := time.Now()
	cpu := c.cpuSeconds()
	pace := time.Tick(10 * time.Millisecond)
	for range records {
		<-pace
		ok(b, producer.produce(binary.BigEndian.AppendUint64(nil, uint64(time.Since(epoch))), all[rand.IntN(len(all))]))
	}
	consumers.Wait()
	b.ReportMetric(100*(c.cpuSeconds()-cpu)/time.Since(began).Seconds(), "cpu-%")
	sorted := slices.Sorted(slices.Values(slices.Concat(latencies...)))
	b.ReportMetric(1000*sorted[len(sorted)/2].Seconds(), "p50-ms")
	b.ReportMetric(1000*sorted[len(sorted)*99/100].Seconds(), "p99-ms")
}

// fill writes rounds of one record to every partition in turn, 20 in a request, over four connections.
func (c *measured) fill(all []partition, rounds, valueBytes int) {
	var producers sync.WaitGroup
	for share := range slices.Chunk(all, len(all)/4) {
		producer := c.dial()
		value := make([]byte, valueBytes)
		producers.Go(func() {
			for range rounds {
				for some := range slices.Chunk(share, 20) {
					if err := producer.produce(value, some...); err != nil {
						c.t.Error(err)
						return
					}
				}
			}
		})
	}
	producers.Wait()
}

// BenchmarkProduce spreads 200,000 batches of 4 KiB evenly over the partitions.
func BenchmarkProduce(b *testing.B) {
	const batches = 200000
	for _, partitions := range []int{200, 2000, 20000, 100000} {
		b.Run(fmt.Sprint(partitions), func(b *testing.B) {
			c := startSingle(b)
			all := c.create(partitions/100, 100, 1)
			c.fill(all, 1, 100)
			began := time.Now()
			cpu := c.cpuSeconds()
			c.fill(all, batches/partitions, 4096)
			b.ReportMetric(batches/time.Since(began).Seconds(), "batches/s")
			b.ReportMetric(1e6*(c.cpuSeconds()-cpu)/batches, "cpu-us/batch")
		})
	}
}

// BenchmarkStart restarts a broker with topics x partitions that each hold a record, and then leaves it idle.
func BenchmarkStart(b *testing.B) {
	for _, size := range [][2]int{{500, 1}, {5000, 1}, {50000, 1}, {10, 100}, {100, 100}, {1000, 100}} {
		b.Run(fmt.Sprintf("%dx%d", size[0], size[1]), func(b *testing.B) {
			c := startSingle(b)
			all := c.create(size[0], size[1], 1)
			c.fill(all, 1, 100)
			began := time.Now()
			ok(b, c.stop(syscall.SIGTERM))
			b.ReportMetric(time.Since(began).Seconds(), "stop-s")
			began = time.Now()
			c.start()
			b.ReportMetric(time.Since(began).Seconds(), "ready-s")
			producer := c.dial()
			for some := range slices.Chunk(all, len(all)/100) {
				wait.For(b, "a leader", func() bool { return producer.produce(nil, some[0]) == nil })
			}
			b.ReportMetric(time.Since(began).Seconds(), "serving-s")
			cpu := c.cpuSeconds()
			b.ReportMetric(cpu, "start-cpu-s")
			const idle = 5 * time.Second
			time.Sleep(idle / 2)
			cpu = c.cpuSeconds()
			time.Sleep(idle)
			b.ReportMetric(100*(c.cpuSeconds()-cpu)/idle.Seconds(), "idle-cpu-%")
			b.ReportMetric(c.residentMiB(), "MiB")
		})
	}
}

// BenchmarkMetadataFolder writes config changes of 40 KiB until the metadata log has rolled twice, and reports the largest size of
// the data directory up to several points on the way.
func BenchmarkMetadataFolder(b *testing.B) {
	c := startSingle(b)
	var topics []string
	for _, p := range c.create(10, 1, 1) {
		topics = append(topics, p.topic)
	}
	var peak int64
	for change := 1; change <= 60000; change++ {
		value := fmt.Sprint(strings.Repeat("1000000000:1000000000,", 186), change, ":1")
		results, err := c.AdminClient.AlterTopicConfigs(b.Context(), []kadm.AlterConfig{{Name: "leader.replication.throttled.replicas", Value: &value}}, topics...)
		ok(b, err)
		ok(b, results[0].Err)
		if change%100 == 0 {
			peak = max(peak, diskBytes(c.dir))
		}
		if change == 1000 || change == 10000 || change%30000 == 0 {
			b.ReportMetric(float64(peak>>20), fmt.Sprint("MiB@", change))
		}
	}
}

// diskBytes ignores files that disappear while it counts.
func diskBytes(dir string) (sum int64) {
	filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			sum += info.Size()
		}
		return nil
	})
	return sum
}
