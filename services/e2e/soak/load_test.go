package soak

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

const (
	recordBytes = 1024
	// burstRecords go to one partition together, and in one transaction if the stream has transactions.
	burstRecords = 50
	// keysPerPartition take turns, so compaction must keep that many of the newest records.
	keysPerPartition = 200
	// aborted is the sequence number of records that no consumer may see.
	aborted = -1
)

// route is the way that a stream's records take. Each has its own latency, so they are measured apart.
type route string

const (
	direct        route = "direct"
	transactional route = "transactional"
	relayed       route = "relayed"
	mirrored      route = "mirrored"
)

// stream is a topic with one producer and one consumer group. The records of each partition are numbered from 0.
type stream struct {
	topic      string
	route      route
	partitions int32
	configs    map[string]*string

	produced, consumed atomic.Int64
	// next is each partition's next sequence number. It belongs to the producer while that runs.
	next []int64
}

func topicsOf(streams []*stream) (topics []string) {
	for _, s := range streams {
		topics = append(topics, s.topic)
	}
	return topics
}

// load runs the streams.
type load struct {
	t         *testing.T
	bootstrap []string
	admin     *kadm.Client
	// source is the address of the cluster to which mirrored streams are written.
	source string
	shell  *testkit.Shell
	began  time.Time
	rate   int

	mu sync.Mutex
	// latencies are those of the records consumed since takeLatencies, counted from when each was due.
	latencies map[route][]time.Duration
}

func (l *load) client(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(l.bootstrap...), kgo.MetadataMinAge(250 * time.Millisecond)}, opts...)...)
	ok(l.t, err)
	return client
}

// run runs a command of chancery, which must succeed.
func (l *load) run(args string) {
	l.t.Helper()
	if out := l.shell.Run("chancery " + args + " && echo succeeded"); !strings.HasSuffix(out, "succeeded\n") {
		l.t.Fatalf("chancery %s:\n%s", args, out)
	}
}

func (l *load) takeLatencies() (taken map[route][]time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	taken, l.latencies = l.latencies, map[route][]time.Duration{}
	return taken
}

func newRecord(topic string, partition int32, sequence int64, due time.Duration) *kgo.Record {
	var unit []byte
	for _, n := range []int64{sequence, int64(due), int64(partition), ^sequence} {
		unit = binary.BigEndian.AppendUint64(unit, uint64(n))
	}
	return &kgo.Record{Topic: topic, Partition: partition, Key: fmt.Append(nil, sequence%keysPerPartition), Value: bytes.Repeat(unit, recordBytes/len(unit))}
}

// parse checks every byte of a record.
func parse(r *kgo.Record) (sequence int64, due time.Duration, err error) {
	if len(r.Value) == recordBytes {
		sequence, due = int64(binary.BigEndian.Uint64(r.Value)), time.Duration(binary.BigEndian.Uint64(r.Value[8:]))
	}
	if want := newRecord(r.Topic, r.Partition, sequence, due); !bytes.Equal(r.Key, want.Key) || !bytes.Equal(r.Value, want.Value) {
		err = fmt.Errorf("%s-%d at offset %d: got %q=%x, want %q=%x", r.Topic, r.Partition, r.Offset, r.Key, r.Value, want.Key, want.Value)
	}
	return sequence, due, err
}

func (l *load) producer(s *stream) *kgo.Client {
	opts := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression())}
	if s.route == transactional {
		opts = append(opts, kgo.TransactionalID(s.topic))
	}
	if s.route == mirrored {
		opts = append(opts, kgo.SeedBrokers(l.source))
	}
	return l.client(opts...)
}

// produce sends bursts on a fixed schedule, and catches up after a stall. Every seventh transaction is aborted.
func (l *load) produce(until context.Context, client *kgo.Client, s *stream, due time.Duration) error {
	var failed atomic.Pointer[error]
	for burst := int32(0); until.Err() == nil && failed.Load() == nil; burst++ {
		due += burstRecords * time.Second / time.Duration(l.rate)
		time.Sleep(time.Until(l.began.Add(due)))
		partition, commit := burst%s.partitions, s.route != transactional || burst%7 > 0
		records := make([]*kgo.Record, burstRecords)
		for i := range records {
			sequence := int64(aborted)
			if commit {
				sequence = s.next[partition]
				s.next[partition]++
				s.produced.Add(1)
			}
			records[i] = newRecord(s.topic, partition, sequence, due)
		}
		if s.route == relayed { // A request takes longer than the time between two bursts.
			for _, r := range records {
				client.Produce(l.t.Context(), r, func(_ *kgo.Record, err error) {
					if err != nil {
						failed.CompareAndSwap(nil, &err)
					}
				})
			}
			continue
		}
		if s.route == transactional {
			if err := client.BeginTransaction(); err != nil {
				return err
			}
		}
		err := client.ProduceSync(l.t.Context(), records...).FirstErr()
		if err == nil && s.route == transactional {
			err = client.EndTransaction(l.t.Context(), kgo.TransactionEndTry(commit))
		}
		if err != nil {
			return err
		}
	}
	flushed := client.Flush(l.t.Context())
	return *cmp.Or(failed.Load(), &flushed)
}

// consume expects each committed record once and in order. Without transactions a record's number is its offset, so a mirror must
// have the offsets of its source. After a rebalance the group may read offsets again.
func (l *load) consume(ctx context.Context, client *kgo.Client, s *stream) error {
	next, offsets := make([]int64, s.partitions), make([]int64, s.partitions)
	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err := fetches.Err(); err != nil {
			if _, rejoins := errors.AsType[*kgo.ErrGroupSession](err); !rejoins {
				return err
			}
			l.t.Logf("%s: %v", s.topic, err)
		}
		now := time.Since(l.began)
		for r := range fetches.RecordsAll() {
			if r.Offset < offsets[r.Partition] {
				continue
			}
			sequence, due, err := parse(r)
			if err != nil {
				return err
			}
			if sequence != next[r.Partition] || s.route != transactional && sequence != r.Offset {
				return fmt.Errorf("partition %d at offset %d: got record %d, want %d", r.Partition, r.Offset, sequence, next[r.Partition])
			}
			next[r.Partition], offsets[r.Partition] = sequence+1, r.Offset+1
			s.consumed.Add(1)
			l.mu.Lock()
			l.latencies[s.route] = append(l.latencies[s.route], now-due)
			l.mu.Unlock()
		}
	}
}

// replay reads a partition of a stream without transactions with a new client, from its start to its current end. It returns
// the first offset and how many are missing after it.
func (l *load) replay(s *stream, partition int32, opts ...kgo.Opt) (first, missing int64) {
	ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
	defer cancel()
	ends, err := l.admin.ListEndOffsets(ctx, s.topic)
	ok(l.t, errors.Join(err, ends.Error()))
	end := ends[s.topic][partition].Offset
	for {
		first, missing, err = l.read(ctx, s, partition, end, opts)
		if !errors.Is(err, kerr.OffsetOutOfRange) { // Otherwise retention has overtaken the reader.
			ok(l.t, err)
			return first, missing
		}
	}
}

// replayInEachZone replays a partition as a client of each zone. Remote records are read and cached in the gateway's zone, so a
// tiering instance's memory would otherwise depend on where the leaders happen to be, and rounds would not be comparable.
func (l *load) replayInEachZone(p *testkit.Playground, s *stream, partition int32) {
	for _, zone := range []string{"a", "b", "c"} {
		if _, missing := l.replay(s, partition, kgo.SeedBrokers(p.ZoneBootstrap(zone)...)); missing > 0 {
			l.t.Errorf("%s in zone %s: %d records are missing", s.topic, zone, missing)
		}
	}
}

func (l *load) read(ctx context.Context, s *stream, partition int32, end int64, opts []kgo.Opt) (first, missing int64, err error) {
	start := kgo.NoResetOffset().AtStart()
	client := l.client(append(opts, kgo.ConsumeResetOffset(start), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.topic: {partition: start}}))...)
	defer client.Close()
	var next, run int64
	for first = -1; next < end; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, 0, err
		}
		for r := range fetches.RecordsAll() {
			if sequence, _, err := parse(r); err != nil || sequence != r.Offset {
				return 0, 0, errors.Join(err, fmt.Errorf("%s-%d: got record %d, want %d", s.topic, partition, sequence, r.Offset))
			}
			if first < 0 {
				first = r.Offset
			} else if r.Offset > next {
				missing, run = missing+r.Offset-next, 0
			}
			next, run = r.Offset+1, run+1
		}
	}
	if want := min(end, keysPerPartition); run < want {
		return 0, 0, fmt.Errorf("%s-%d: got the latest record of %d keys, want %d", s.topic, partition, run, want)
	}
	return first, missing, nil
}

// churn creates, uses and deletes a topic and a group, which must leave nothing behind.
func (l *load) churn(name string) {
	ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
	defer cancel()
	_, err := l.admin.CreateTopic(ctx, 20, 3, map[string]*string{"file.delete.delay.ms": new("1000")}, name)
	ok(l.t, err)
	client := l.client(kgo.ConsumerGroup(name), kgo.ConsumeTopics(name))
	err = client.ProduceSync(ctx, newRecord(name, 0, 0, 0)).FirstErr()
	err = errors.Join(err, client.PollFetches(ctx).Err(), client.CommitUncommittedOffsets(ctx))
	client.Close()
	ok(l.t, err)
	_, err = l.admin.DeleteGroup(ctx, name)
	ok(l.t, err)
	_, err = l.admin.DeleteTopic(ctx, name)
	ok(l.t, err)
}
