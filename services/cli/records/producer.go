package records

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
)

// The client's bounds for the size of a batch.
const minBatchBytes, maxBatchBytes = 512, 96 << 20

// producer sends records in batches that fit their topic. The client refuses a larger record even if it would fit once compressed,
// so a second client sends those one at a time, and the broker decides.
type producer struct {
	batched, single *kgo.Client
	// batchBytes bounds the batches of the first client, and recordBytes those of the second.
	batchBytes, recordBytes int
}

func newProducer(options []kgo.Opt, batchBytes, recordBytes int) (p *producer, err error) {
	bounded := func(limit int) int { return max(minBatchBytes, min(limit, maxBatchBytes)) }
	client := func(limit int) (*kgo.Client, error) {
		return kgo.NewClient(append(slices.Clip(options), kgo.ProducerBatchMaxBytes(int32(limit)), kgo.MaxBufferedBytes(max(limit, 16<<20)))...)
	}
	p = &producer{batchBytes: batchBytes, recordBytes: bounded(recordBytes)}
	p.batched, err = client(bounded(batchBytes))
	if err != nil {
		return nil, err
	}
	p.single, err = client(p.recordBytes)
	if err != nil {
		p.batched.Close()
		return nil, err
	}
	return p, nil
}

func (p *producer) produce(ctx context.Context, r *kgo.Record, promise func(*kgo.Record, error)) {
	const framingBytes, headerFramingBytes = 128, 10 // at most
	if p.batchBytes >= minBatchBytes && browse.NewRecord(r, nil).Size()+framingBytes+len(r.Headers)*headerFramingBytes <= p.batchBytes {
		p.batched.Produce(ctx, r, promise)
		return
	}
	p.flush(ctx) // keeps the order
	p.single.Produce(ctx, r, promise)
	p.flush(ctx)
}

// flush waits until every promise has been called, or ctx ends.
func (p *producer) flush(ctx context.Context) {
	_ = p.batched.Flush(ctx)
	_ = p.single.Flush(ctx)
}

func (p *producer) idle() bool {
	return p.batched.BufferedProduceRecords()+p.single.BufferedProduceRecords() == 0
}

func (p *producer) close() {
	p.batched.Close()
	p.single.Close()
}

// partitioner keeps a record's partition if it has one, and otherwise chooses as Java's producer does.
type partitioner struct{ kgo.TopicBackupPartitioner }

func (partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	inner, _ := kgo.UniformBytesPartitioner(16<<10, false, true, nil).ForTopic(topic).(kgo.TopicBackupPartitioner)
	return partitioner{inner}
}

func (p partitioner) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition != browse.AnyPartition || p.TopicBackupPartitioner.RequiresConsistency(r)
}

func (p partitioner) PartitionByBackup(r *kgo.Record, n int, backups kgo.TopicBackupIter) int {
	if r.Partition != browse.AnyPartition {
		return int(r.Partition)
	}
	return p.TopicBackupPartitioner.PartitionByBackup(r, n, backups)
}
