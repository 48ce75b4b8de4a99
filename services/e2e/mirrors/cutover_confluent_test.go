//go:build cgo

package mirrors

import (
	"cmp"
	"context"
	"errors"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
)

func families() []family {
	return []family{franz, {name: "librdkafka", produce: produceWithConfluent, consume: consumeWithConfluent}}
}

func produceWithConfluent(address string, values <-chan string) (failure error) {
	p, err := kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": address, "enable.idempotence": true, "message.timeout.ms": 120_000, "log_level": 2})
	if err != nil {
		return err
	}
	defer p.Close()
	for pending := 0; values != nil || pending > 0; {
		select {
		case value, more := <-values:
			if !more {
				values = nil
				continue
			}
			to := kafka.TopicPartition{Topic: new(cutoverTopic), Partition: kafka.PartitionAny}
			if err := p.Produce(&kafka.Message{TopicPartition: to, Key: []byte(value), Value: []byte(value)}, nil); err != nil {
				return err
			}
			pending++
		case e := <-p.Events():
			if m, ok := e.(*kafka.Message); ok {
				pending, failure = pending-1, cmp.Or(failure, m.TopicPartition.Error)
			}
		}
	}
	return failure
}

func consumeWithConfluent(ctx context.Context, address, group string, take func(string)) error {
	c, err := kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers": address, "group.id": cmp.Or(group, "unused"), "auto.offset.reset": "earliest", "enable.auto.commit": false, "log_level": 2,
	})
	if err != nil {
		return err
	}
	if group != "" {
		err = c.Subscribe(cutoverTopic, nil)
	} else {
		partitions := make([]kafka.TopicPartition, cutoverPartitions)
		for i := range partitions {
			partitions[i] = kafka.TopicPartition{Topic: new(cutoverTopic), Partition: int32(i), Offset: kafka.OffsetBeginning}
		}
		err = c.Assign(partitions)
	}
	for err == nil && ctx.Err() == nil {
		read := 0
		for e := c.Poll(50); e != nil; e = c.Poll(0) {
			if m, ok := e.(*kafka.Message); ok {
				take(string(m.Value))
				read++
			} else if problem, ok := e.(kafka.Error); ok && problem.IsFatal() {
				err = problem
			}
		}
		if group != "" && read > 0 {
			c.Commit() // One that fails shows as records that are read again.
		}
	}
	return errors.Join(err, c.Close())
}
