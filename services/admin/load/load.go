// Package load puts a measured load on any Kafka through an ordinary client, for 'chancery perf' and the benchmarks. It must never
// create or delete anything, and never print.
package load

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

// MinRecordBytes has room for what a value starts with: when it was due, in Unix nanoseconds, and the id of its run.
const MinRecordBytes = 16

// bufferBytes is what the producer holds unacknowledged, as Java's does by default.
const bufferBytes = 32 << 20

// Observer is called for each record. It must be safe for concurrent use.
type Observer func(bytes int, latency time.Duration)

// Load describes the records of a run. Its methods run until their context ends, which is no error, or until something fails.
type Load struct {
	// Client has the options for reaching the cluster, and any that replace the defaults here.
	Client      []kgo.Opt
	Topic       string
	RecordBytes int
	// BytesPerSecond paces the producer, and MaxBytes ends it. Zero means no limit.
	BytesPerSecond, MaxBytes int64
}

// Age returns the time since a value of this package was due.
func Age(value []byte) time.Duration {
	return time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(value))))
}

// Text returns JSON-like text, which compresses about as well as real events.
func Text(rng *rand.Rand, size int) []byte {
	var value []byte
	for len(value) < size {
		value = fmt.Appendf(value, `{"order":%d,"customer":"c-%05d","status":"shipped","amount":%.2f},`, rng.Uint32(), rng.IntN(1e5), 100*rng.Float64())
	}
	return value[:size]
}

func (l Load) client(defaults ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(defaults, l.Client...)...)
}

// Produce reports each record when it is acknowledged.
func (l Load) Produce(ctx context.Context, observe Observer) error {
	return l.produce(ctx, rand.Uint64(), observe)
}

func (l Load) produce(ctx context.Context, run uint64, observe Observer) error {
	client, err := l.client(kgo.DefaultProduceTopic(l.Topic), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedBytes(max(bufferBytes, l.RecordBytes)), kgo.MaxBufferedRecords(bufferBytes/MinRecordBytes))
	if err != nil {
		return err
	}
	defer client.Close()
	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	acknowledged := func(record *kgo.Record, err error) {
		if err == nil {
			observe(len(record.Value), Age(record.Value))
		} else {
			fail(fmt.Errorf("produce to %q: %w", l.Topic, err))
		}
	}
	// The text is longer than a codec's window, so that values do not repeat within it.
	const textBytes = 4 << 20
	text := Text(rand.New(rand.NewPCG(1, 2)), textBytes+l.RecordBytes)
	p := pacer{bytesPerSecond: l.BytesPerSecond, start: time.Now()}
	for sent := int64(0); running.Err() == nil && (l.MaxBytes == 0 || sent < l.MaxBytes); sent += int64(l.RecordBytes) {
		value := slices.Clone(text[sent%textBytes:][:l.RecordBytes])
		binary.BigEndian.PutUint64(value, uint64(p.wait(running, sent).UnixNano()))
		binary.BigEndian.PutUint64(value[8:], run)
		client.Produce(running, &kgo.Record{Value: value}, acknowledged)
	}
	_ = client.Flush(running)
	if ctx.Err() != nil { // Flush fails only with its context.
		return nil
	}
	return context.Cause(running)
}

// pacer keeps to a schedule, also after a stall, so that the records that a stall has held back count as late.
type pacer struct {
	bytesPerSecond int64
	start, woke    time.Time
}

// wait returns the time from which the latency of the record after sent bytes counts. That excludes the lateness of its own timer.
func (p *pacer) wait(ctx context.Context, sent int64) time.Time {
	if p.bytesPerSecond == 0 {
		return time.Now()
	}
	due := p.start.Add(time.Duration(float64(sent) / float64(p.bytesPerSecond) * float64(time.Second)))
	if d := time.Until(due); d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		p.woke = time.Now()
	}
	if p.woke.After(due) {
		return p.woke
	}
	return due
}

// EndToEnd reports each record when a consumer has it. Each of the groups reads all records; without any, one consumer reads alone.
// Records that are sent before a consumer has found the topic's end are not reported, so a measurement needs a warm-up.
func (l Load) EndToEnd(ctx context.Context, groups []string, observe Observer) error {
	run := rand.Uint64()
	all, ctx := errgroup.WithContext(ctx)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for i := range max(len(groups), 1) {
		options := []kgo.Opt{kgo.ConsumeTopics(l.Topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.FetchMaxWait(500 * time.Millisecond)}
		if len(groups) > 0 {
			options = append(options, kgo.ConsumerGroup(groups[i]), kgo.AutoCommitInterval(time.Second))
		}
		all.Go(func() error {
			return l.consume(ctx, options, func(record *kgo.Record) bool {
				if len(record.Value) >= MinRecordBytes && binary.BigEndian.Uint64(record.Value[8:]) == run {
					observe(len(record.Value), Age(record.Value))
				}
				return true
			})
		})
	}
	all.Go(func() error {
		defer stop()
		return l.produce(ctx, run, func(int, time.Duration) {})
	})
	return all.Wait()
}

// Consume reads the partitions from their start to the given ends, again and again. It reports no latencies.
func (l Load) Consume(ctx context.Context, ends map[int32]int64, observe Observer) error {
	starts := map[int32]kgo.Offset{}
	for p := range ends {
		starts[p] = kgo.NewOffset().AtStart()
	}
	// The last offset may be a transaction's marker.
	options := []kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{l.Topic: starts}), kgo.KeepControlRecords(), kgo.FetchMaxWait(10 * time.Millisecond)}
	for ctx.Err() == nil {
		done := map[int32]bool{}
		err := l.consume(ctx, options, func(record *kgo.Record) bool {
			if !record.Attrs.IsControl() {
				observe(len(record.Key)+len(record.Value), 0)
			}
			if record.Offset+1 >= ends[record.Partition] {
				done[record.Partition] = true
			}
			return len(done) < len(ends)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// consume passes records on while more are wanted.
func (l Load) consume(ctx context.Context, options []kgo.Opt, wantsMore func(*kgo.Record) bool) error {
	client, err := l.client(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil && ctx.Err() == nil {
			return fmt.Errorf("consume from %q: %w", l.Topic, err)
		} else if err != nil {
			return nil
		}
		for record := range fetches.RecordsAll() {
			if !wantsMore(record) {
				return nil
			}
		}
	}
}
