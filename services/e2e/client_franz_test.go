package e2e_test

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
)

// franz is github.com/twmb/franz-go.
type franz struct{}

func (franz) name() string { return "franz-go" }

func (franz) producerOptions(j produceJob) []kgo.Opt {
	codec := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}[j.codec]
	opts := []kgo.Opt{kgo.ProducerBatchCompression(codec), kgo.ProducerLinger(5 * time.Millisecond)}
	switch j.acks {
	case 0:
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	case 1:
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1))
	}
	return opts
}

func (f franz) produce(ctx context.Context, j produceJob) error {
	cl, err := dialFranz(j.bootstrap, f.producerOptions(j)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	var mu sync.Mutex
	var firstErr error
	for seq := range j.n {
		record := &kgo.Record{Topic: j.source.topic, Key: j.source.key(seq), Value: j.source.value(seq)}
		cl.Produce(ctx, record, func(r *kgo.Record, err error) {
			if err != nil {
				mu.Lock()
				firstErr = cmpErr(firstErr, err)
				mu.Unlock()
				return
			}
			at := position{r.Partition, r.Offset}
			if j.acks == 0 {
				at.offset = -1
			}
			j.acked(seq, at)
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

func (franz) readAll(ctx context.Context, bootstrap, topics []string, partitions int32, each func(consumed) bool) error {
	assignment := map[string]map[int32]kgo.Offset{}
	for _, topic := range topics {
		assignment[topic] = map[int32]kgo.Offset{}
		for p := range partitions {
			assignment[topic][p] = kgo.NewOffset().AtStart()
		}
	}
	cl, err := dialFranz(bootstrap, kgo.ConsumePartitions(assignment), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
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
			more = more && each(consumed{r.Topic, r.Partition, r.Offset, r.Key, r.Value})
		})
	}
	return nil
}

func (franz) join(ctx context.Context, bootstrap []string, group string, topics []string, each func(consumed)) error {
	cl, err := dialFranz(bootstrap, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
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
		fetches.EachRecord(func(r *kgo.Record) { each(consumed{r.Topic, r.Partition, r.Offset, r.Key, r.Value}) })
	}
	endCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTime)
	defer cancel()
	return cl.CommitUncommittedOffsets(endCtx)
}

// endTime is how long a member may take to commit and leave.
const endTime = 20 * time.Second

// dialFranz creates a client that logs in if the cluster is a secure playground.
func dialFranz(bootstrap []string, opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(franzOptions(bootstrap, opts...)...)
}

func franzOptions(bootstrap []string, opts ...kgo.Opt) []kgo.Opt {
	base := []kgo.Opt{kgo.SeedBrokers(bootstrap...)}
	if l := testkit.LoginFor(bootstrap); l != nil {
		base = append(base, kgo.DialTLSConfig(l.TLS), kgo.SASL(scram.Auth{User: l.User, Pass: l.Password}.AsSha256Mechanism()))
	}
	return append(base, opts...)
}

// foldedView makes every other client, from number 0, pass for unknown software that is too old for ApiVersions 4. Without
// node.ports such a client is shown one broker for each gateway.
func foldedView(number int) []kgo.Opt {
	if number%2 != 0 {
		return nil
	}
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.ApiVersions.Int16(), 3)
	return []kgo.Opt{kgo.SoftwareNameAndVersion("unknown", "1"), kgo.MaxVersions(versions)}
}
