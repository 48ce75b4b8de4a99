package clients

import (
	"context"
	"errors"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/compress"
	"github.com/segmentio/kafka-go/sasl/plain"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/testkit"
)

// KafkaGo is github.com/segmentio/kafka-go.
type KafkaGo struct{}

// Name is part of Client.
func (KafkaGo) Name() string { return "kafka-go" }

// Produce is part of Client.
func (KafkaGo) Produce(ctx context.Context, j ProduceJob) error {
	// The library's default transport is one for the whole process, and would not know of the new topic for seconds.
	dialer := KafkaGoDialer(j.Bootstrap)
	transport := &kafka.Transport{TLS: dialer.TLS, SASL: dialer.SASLMechanism}
	defer transport.CloseIdleConnections()
	w := &kafka.Writer{
		Addr: kafka.TCP(j.Bootstrap...), Transport: transport, Topic: j.Source.Topic, Balancer: &kafka.Hash{},
		RequiredAcks: kafka.RequiredAcks(j.Acks), BatchSize: 2000, BatchBytes: 512 << 10, BatchTimeout: 5 * time.Millisecond,
		Compression: map[string]compress.Compression{"none": compress.None, "gzip": compress.Gzip, "snappy": compress.Snappy, "lz4": compress.Lz4, "zstd": compress.Zstd}[j.Codec],
		Completion: func(messages []kafka.Message, err error) {
			for _, m := range messages {
				if err != nil {
					continue // WriteMessages tells it.
				}
				at := Position{int32(m.Partition), m.Offset}
				if j.Acks == 0 {
					at.Offset = -1
				}
				j.Acked(m.WriterData.(int), at)
			}
		},
	}
	messages := make([]kafka.Message, j.N)
	for seq := range messages {
		messages[seq] = kafka.Message{Key: j.Source.Key(seq), Value: j.Source.Value(seq), WriterData: seq}
	}
	return errors.Join(w.WriteMessages(ctx, messages...), w.Close())
}

// ReadAll is part of Client.
func (KafkaGo) ReadAll(ctx context.Context, bootstrap, topics []string, partitions int32, each func(Consumed) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	messages := make(chan kafka.Message, 1000)
	g, groupCtx := errgroup.WithContext(ctx)
	for _, topic := range topics {
		for p := range partitions {
			r := kafka.NewReader(kafka.ReaderConfig{Brokers: bootstrap, Dialer: KafkaGoDialer(bootstrap),
				Topic: topic, Partition: int(p), IsolationLevel: kafka.ReadCommitted, MinBytes: 1, MaxBytes: 1 << 20, MaxWait: 200 * time.Millisecond})
			g.Go(func() error {
				defer r.Close()
				return pass(groupCtx, r, messages)
			})
		}
	}
	g.Go(func() error {
		defer cancel()
		for {
			select {
			case m := <-messages:
				if !each(Consumed{m.Topic, int32(m.Partition), m.Offset, m.Key, m.Value}) {
					return nil
				}
			case <-groupCtx.Done():
				return groupCtx.Err()
			}
		}
	})
	return g.Wait()
}

func pass(ctx context.Context, r *kafka.Reader, messages chan<- kafka.Message) error {
	for {
		m, err := r.FetchMessage(ctx)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // The end of the context is how a consumer is stopped.
		}
		if err != nil {
			return err
		}
		select {
		case messages <- m:
		case <-ctx.Done():
			return nil
		}
	}
}

// commitEvery is how many messages a member reads between two commits.
const commitEvery = 1000

// Join is part of Client.
func (KafkaGo) Join(ctx context.Context, bootstrap []string, group string, topics []string, each func(Consumed)) error {
	r := kafka.NewReader(kafka.ReaderConfig{Brokers: bootstrap, Dialer: KafkaGoDialer(bootstrap),
		GroupID: group, GroupTopics: topics, MinBytes: 1, MaxBytes: 1 << 20, MaxWait: 200 * time.Millisecond,
		StartOffset: kafka.FirstOffset, HeartbeatInterval: 500 * time.Millisecond})
	var pending []kafka.Message
	commit := func() error {
		endCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTime)
		defer cancel()
		err := r.CommitMessages(endCtx, pending...)
		pending = pending[:0]
		return err
	}
	for {
		m, err := r.FetchMessage(ctx)
		if ctx.Err() != nil {
			return errors.Join(commit(), r.Close())
		}
		if err != nil {
			return errors.Join(err, r.Close())
		}
		each(Consumed{m.Topic, int32(m.Partition), m.Offset, m.Key, m.Value})
		m.Value = nil
		m.Key = nil
		pending = append(pending, m)
		if len(pending) == commitEvery {
			if err := commit(); err != nil {
				return errors.Join(err, r.Close())
			}
		}
	}
}

// KafkaGoDialer logs in if the cluster is a secure playground.
func KafkaGoDialer(bootstrap []string) *kafka.Dialer {
	d := *kafka.DefaultDialer
	if l := testkit.LoginFor(bootstrap); l != nil {
		d.TLS = l.TLS
		d.SASLMechanism = plain.Mechanism{Username: l.User, Password: l.Password}
	}
	return &d
}
