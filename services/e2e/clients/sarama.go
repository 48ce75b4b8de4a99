package clients

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/testkit"
)

// Sarama is github.com/IBM/sarama.
type Sarama struct{}

// Name is part of Client.
func (Sarama) Name() string { return "sarama" }

func (Sarama) config(bootstrap []string) *sarama.Config {
	c := sarama.NewConfig()
	if l := testkit.LoginFor(bootstrap); l != nil {
		c.Net.TLS.Enable = true
		c.Net.TLS.Config = l.TLS
		c.Net.SASL.Enable = true
		c.Net.SASL.User = l.User
		c.Net.SASL.Password = l.Password
	}
	c.Version = sarama.MaxVersion
	c.ClientID = "e2e-sarama"
	c.Consumer.Offsets.Initial = sarama.OffsetOldest
	c.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	c.Consumer.Group.Session.Timeout = memberTime
	c.Consumer.Return.Errors = true
	return c
}

// Produce is part of Client.
func (s Sarama) Produce(ctx context.Context, j ProduceJob) error {
	c := s.config(j.Bootstrap)
	c.Producer.Compression = map[string]sarama.CompressionCodec{
		"none": sarama.CompressionNone, "gzip": sarama.CompressionGZIP, "snappy": sarama.CompressionSnappy, "lz4": sarama.CompressionLZ4, "zstd": sarama.CompressionZSTD,
	}[j.Codec]
	c.Producer.RequiredAcks = sarama.RequiredAcks(j.Acks)
	c.Producer.Return.Successes = true
	c.Producer.Flush.Frequency = 5 * time.Millisecond
	c.Producer.Partitioner = sarama.NewHashPartitioner
	if j.Source.Keys == 0 {
		c.Producer.Partitioner = sarama.NewRoundRobinPartitioner
	}
	if j.Acks == -1 {
		c.Producer.Idempotent = true
		c.Net.MaxOpenRequests = 1
	}
	producer, err := sarama.NewAsyncProducer(j.Bootstrap, c)
	if err != nil {
		return err
	}
	// A producer that is closing gives up the batches that it would send again. Sarama may need to do so even without a fault: while
	// one partition opens a broker's connection, another can take it for open already, and fail with ErrNotConnected.
	var unanswered sync.WaitGroup
	var g errgroup.Group
	g.Go(func() error {
		for m := range producer.Successes() {
			at := Position{m.Partition, m.Offset}
			if j.Acks == 0 {
				at.Offset = -1
			}
			j.Acked(m.Metadata.(int), at)
			unanswered.Done()
		}
		return nil
	})
	g.Go(func() error {
		var first error
		for e := range producer.Errors() {
			first = cmpErr(first, e)
			unanswered.Done()
		}
		return first
	})
	g.Go(func() error {
		defer producer.AsyncClose()
		for seq := range j.N {
			m := &sarama.ProducerMessage{Topic: j.Source.Topic, Value: sarama.ByteEncoder(j.Source.Value(seq)), Metadata: seq}
			if key := j.Source.Key(seq); key != nil {
				m.Key = sarama.ByteEncoder(key)
			}
			unanswered.Add(1)
			select {
			case producer.Input() <- m:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		unanswered.Wait()
		return nil
	})
	return g.Wait()
}

// ReadAll is part of Client.
func (s Sarama) ReadAll(ctx context.Context, bootstrap, topics []string, partitions int32, each func(Consumed) bool) error {
	config := s.config(bootstrap)
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	consumer, err := sarama.NewConsumer(bootstrap, config)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	messages := make(chan *sarama.ConsumerMessage)
	g, groupCtx := errgroup.WithContext(ctx)
	for _, topic := range topics {
		for p := range partitions {
			pc, err := consumer.ConsumePartition(topic, p, sarama.OffsetOldest)
			if err != nil {
				return err
			}
			g.Go(func() error { return forward(groupCtx, pc, messages) })
		}
	}
	g.Go(func() error {
		defer cancel()
		for {
			select {
			case m := <-messages:
				if !each(Consumed{m.Topic, m.Partition, m.Offset, m.Key, m.Value}) {
					return nil
				}
			case <-groupCtx.Done():
				return groupCtx.Err()
			}
		}
	})
	return errors.Join(g.Wait(), consumer.Close())
}

func forward(ctx context.Context, pc sarama.PartitionConsumer, messages chan<- *sarama.ConsumerMessage) error {
	for {
		select {
		case m := <-pc.Messages():
			select {
			case messages <- m:
			case <-ctx.Done():
			}
		case err := <-pc.Errors():
			return errors.Join(err, pc.Close())
		case <-ctx.Done():
			return pc.Close()
		}
	}
}

// Join is part of Client.
func (s Sarama) Join(ctx context.Context, bootstrap []string, group string, topics []string, each func(Consumed)) error {
	g, err := sarama.NewConsumerGroup(bootstrap, group, s.config(bootstrap))
	if err != nil {
		return err
	}
	failed := make(chan error, 1)
	go func() {
		for err := range g.Errors() {
			select {
			case failed <- err:
			default:
			}
		}
		close(failed)
	}()
	for ctx.Err() == nil {
		err = g.Consume(ctx, topics, saramaHandler{each})
		if err != nil {
			break
		}
	}
	err = errors.Join(err, g.Close())
	return errors.Join(err, <-failed)
}

// saramaHandler passes on what a member is given.
type saramaHandler struct{ each func(Consumed) }

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		h.each(Consumed{m.Topic, m.Partition, m.Offset, m.Key, m.Value})
		session.MarkMessage(m, "")
	}
	return nil
}
