package clients

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

// Franz is github.com/twmb/franz-go.
type Franz struct{}

// Name is part of Client.
func (Franz) Name() string { return "franz-go" }

func (Franz) producerOptions(j ProduceJob) []kgo.Opt {
	codec := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}[j.Codec]
	opts := []kgo.Opt{kgo.ProducerBatchCompression(codec), kgo.ProducerLinger(5 * time.Millisecond)}
	switch j.Acks {
	case 0:
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	case 1:
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1))
	}
	return opts
}

// Produce is part of Client.
func (f Franz) Produce(ctx context.Context, j ProduceJob) error {
	cl, err := testkit.Dial(j.Bootstrap, f.producerOptions(j)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	var mu sync.Mutex
	var firstErr error
	for seq := range j.N {
		record := &kgo.Record{Topic: j.Source.Topic, Key: j.Source.Key(seq), Value: j.Source.Value(seq)}
		cl.Produce(ctx, record, func(r *kgo.Record, err error) {
			if err != nil {
				mu.Lock()
				firstErr = cmpErr(firstErr, err)
				mu.Unlock()
				return
			}
			at := Position{r.Partition, r.Offset}
			if j.Acks == 0 {
				at.Offset = -1
			}
			j.Acked(seq, at)
		})
	}
	err = cl.Flush(ctx)
	mu.Lock()
	defer mu.Unlock()
	return errors.Join(firstErr, err)
}

// cmpErr keeps the first error.
func cmpErr(first, err error) error {
	if first != nil {
		return first
	}
	return err
}

// ReadAll is part of Client.
func (Franz) ReadAll(ctx context.Context, bootstrap, topics []string, partitions int32, each func(Consumed) bool) error {
	assignment := map[string]map[int32]kgo.Offset{}
	for _, topic := range topics {
		assignment[topic] = map[int32]kgo.Offset{}
		for p := range partitions {
			assignment[topic][p] = kgo.NewOffset().AtStart()
		}
	}
	cl, err := testkit.Dial(bootstrap, kgo.ConsumePartitions(assignment), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer cl.Close()
	for more := true; more; {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			more = more && each(Consumed{r.Topic, r.Partition, r.Offset, r.Key, r.Value})
		})
	}
	return nil
}

// Join is part of Client.
func (Franz) Join(ctx context.Context, bootstrap []string, group string, topics []string, each func(Consumed)) error {
	cl, err := testkit.Dial(bootstrap, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.HeartbeatInterval(500*time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()
	for {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			break
		}
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) { each(Consumed{r.Topic, r.Partition, r.Offset, r.Key, r.Value}) })
	}
	endCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTime)
	defer cancel()
	return cl.CommitUncommittedOffsets(endCtx)
}

// endTime is how long a member may take to commit and leave.
const endTime = 20 * time.Second
