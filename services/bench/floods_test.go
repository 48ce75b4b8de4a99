//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/testkit"
)

const floodTime = 20 * time.Second

// flood is a kind of work that one tenant does as fast as it can, and a modest one at an interval.
type flood struct {
	clients  int
	interval time.Duration
	// prepare returns one client's work. That of the flood is large.
	prepare func(b *testing.B, address, name string, large bool) step
}

type step = func(context.Context) error

// BenchmarkFloods reports how much a modest tenant gets of what it wants, beside a flood of work that is not records.
func BenchmarkFloods(b *testing.B) {
	linked := func(f flood) func(*testing.B) {
		return func(b *testing.B) {
			// With a second node, the modest tenant could avoid the narrow link.
			tenants := newRivals(func() string { return testkit.FreeAddress(b) })
			link := tenants.startLinked(b, 1, map[string]string{"group.initial.rebalance.delay.ms": "0"})
			f.run(b, tenants, &link.In, narrowRate/4)
		}
	}
	b.Run("commits", linked(flood{100, 250 * time.Millisecond, committer}))
	b.Run("transactions", linked(flood{150, 500 * time.Millisecond, transactor}))
	b.Run("rebalances", linked(flood{100, 500 * time.Millisecond, rebalancer}))
	b.Run("new topics", linked(flood{60, time.Second, creator}))
	b.Run("compaction", func(b *testing.B) {
		tenants, link := startLinked(b, map[string]string{"log.cleaner.io.max.bytes.per.second": "16000000", "log.cleaner.backoff.ms": "200"})
		flood{16, 4 * time.Second, rewriter}.run(b, tenants, &link.In, 0)
	})
	b.Run("uploads", func(b *testing.B) {
		tenants, link := startTiered(b)
		flood{40, 5 * time.Second, uploader}.run(b, tenants, &link.In, narrowRate)
	})
}

func (f flood) run(b *testing.B, tenants rivals, link *testkit.Bandwidth, rate int64) {
	modest := f.prepare(b, tenants[0].address, "modest", false)
	testkit.Must(b, modest(b.Context()))
	var greedy []step
	for n := range f.clients {
		greedy = append(greedy, f.prepare(b, tenants[1].address, fmt.Sprint("greedy", n), true))
	}
	link.Limit(int(rate))
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	var flooding errgroup.Group
	for _, work := range greedy {
		flooding.Go(func() (err error) {
			for err == nil {
				err = work(ctx)
			}
			return ended(ctx, err)
		})
	}
	time.Sleep(contestWarmUp)
	for b.Loop() {
		b.ReportMetric(100*f.pace(b, modest), "%/wanted")
	}
	stop()
	link.Limit(0)
	testkit.Must(b, flooding.Wait())
}

// pace returns the share of the wanted steps that were done in time.
func (f flood) pace(b *testing.B, work step) float64 {
	ctx, cancel := context.WithTimeout(b.Context(), floodTime)
	defer cancel()
	began := time.Now()
	done := 0
	for pause(ctx, time.Duration(done)*f.interval-time.Since(began), nil) == nil {
		if err := work(ctx); err != nil {
			testkit.Must(b, ended(ctx, err))
			break
		}
		done++
	}
	return float64(done) / float64(floodTime/f.interval)
}

func sized(large bool, size int32) int32 {
	if large {
		return size
	}
	return 1
}

func floodClient(b *testing.B, address string, options ...kgo.Opt) target {
	options = append(options, kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	client, err := kgo.NewClient(options...)
	testkit.Must(b, err)
	b.Cleanup(client.Close)
	return target{client: client}
}

func committer(b *testing.B, address, name string, large bool) step {
	to := floodClient(b, address)
	partitions := sized(large, 200)
	testkit.Must(b, ensurePartitions(b.Context(), to, "orders", partitions, nil))
	var offsets kadm.Offsets
	for p := range partitions {
		offsets.Add(kadm.Offset{Topic: "orders", Partition: p, LeaderEpoch: -1, Metadata: strings.Repeat("m", 50)})
	}
	return func(ctx context.Context) error { return to.admin().CommitAllOffsets(ctx, name, offsets) }
}

func transactor(b *testing.B, address, name string, large bool) step {
	to := floodClient(b, address, kgo.TransactionalID(name))
	partitions := sized(large, 100)
	testkit.Must(b, ensurePartitions(b.Context(), to, "orders", partitions, nil))
	return func(ctx context.Context) error {
		var records []*kgo.Record
		for p := range partitions {
			records = append(records, &kgo.Record{Topic: "orders", Partition: p})
		}
		return errors.Join(to.client.BeginTransaction(), to.client.ProduceSync(ctx, records...).FirstErr(), to.client.EndTransaction(ctx, kgo.TryCommit))
	}
}

// rebalancer is the only member of a classic group, which joins again and again.
func rebalancer(b *testing.B, address, name string, large bool) step {
	client := floodClient(b, address).client
	data := make([]byte, sized(large, 20_000))
	join := &kmsg.JoinGroupRequest{
		Group: name, InstanceID: &name, SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: "bench", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "bench", Metadata: data}},
	}
	return func(ctx context.Context) error {
		joined, err := join.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		join.MemberID = joined.MemberID
		assign := &kmsg.SyncGroupRequest{
			Group: name, Generation: joined.Generation, MemberID: joined.MemberID, ProtocolType: joined.ProtocolType, Protocol: joined.Protocol,
			GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: data}},
		}
		synced, err := assign.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		return errors.Join(kerr.ErrorForCode(joined.ErrorCode), kerr.ErrorForCode(synced.ErrorCode))
	}
}

// creator deletes its topic again, to stay within its tenant's limits.
func creator(b *testing.B, address, name string, large bool) step {
	to := floodClient(b, address)
	return func(ctx context.Context) error {
		if err := ensurePartitions(ctx, to, name, sized(large, 50), nil); err != nil {
			return err
		}
		_, err := to.admin().DeleteTopic(ctx, name)
		return err
	}
}

// segmentWriter closes a segment in each step. The modest tenant then waits until the first offset has passed that segment.
func segmentWriter(b *testing.B, r *rival, large bool, firstOffset func(context.Context, target) (int64, error)) step {
	to := floodClient(b, r.address)
	return func(ctx context.Context) error {
		record := &kgo.Record{Topic: r.topic, Key: []byte("key"), Value: make([]byte, 600_000)}
		if err := to.client.ProduceSync(ctx, record).FirstErr(); err != nil {
			return err
		}
		if large {
			return pause(ctx, time.Second/2, nil)
		}
		return await(ctx, "the segment to go", func(ctx context.Context) error {
			first, err := firstOffset(ctx, to)
			if err == nil && first < record.Offset-1 {
				return fmt.Errorf("the first offset is %d of %d", first, record.Offset)
			}
			return err
		})
	}
}

func rewriter(b *testing.B, address, name string, large bool) step {
	r := &rival{name: name, address: address}
	r.createTopic(b, 1, 1, map[string]string{"cleanup.policy": "compact", "segment.bytes": "1048576", "min.cleanable.dirty.ratio": "0.3"})
	return segmentWriter(b, r, large, func(ctx context.Context, to target) (int64, error) {
		offsets, err := to.admin().ListOffsetsAfterMilli(ctx, 1, r.topic)
		return offsets[r.topic][0].Offset, err
	})
}

func uploader(b *testing.B, address, name string, large bool) step {
	r := &rival{name: name, address: address}
	r.createTopic(b, 1, 1, map[string]string{"remote.storage.enable": "true", "segment.bytes": "1048576", "local.retention.bytes": "1"})
	return segmentWriter(b, r, large, func(ctx context.Context, to target) (int64, error) {
		offsets, err := to.admin().ListLocalLogStartOffsets(ctx, r.topic)
		return offsets[r.topic][0].Offset, err
	})
}
