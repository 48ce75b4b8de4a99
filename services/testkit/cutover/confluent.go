//go:build cgo

package cutover

import (
	"cmp"
	"context"
	"errors"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
)

// Families returns the libraries that run in the test's process.
func Families() []Family {
	return []Family{franz(), {Name: "librdkafka", Protocols: []string{"classic", "consumer"}, Produce: produceWithConfluent, Consume: consumeWithConfluent}}
}

func produceWithConfluent(address string, values <-chan string, acknowledged func()) (failure error) {
	p, err := kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": address, "enable.idempotence": true, "log_level": 2})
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
			to := kafka.TopicPartition{Topic: new(Topic), Partition: kafka.PartitionAny}
			if err := p.Produce(&kafka.Message{TopicPartition: to, Key: []byte(value), Value: []byte(value)}, nil); err != nil {
				return err
			}
			pending++
		case e := <-p.Events():
			if m, ok := e.(*kafka.Message); ok {
				pending--
				failure = cmp.Or(failure, m.TopicPartition.Error)
				acknowledged()
			}
		}
	}
	return failure
}

func consumeWithConfluent(ctx context.Context, address string, group Group, take func(string)) error {
	c, err := kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers": address, "group.id": cmp.Or(group.ID, "unused"), "group.protocol": cmp.Or(group.Protocol, "classic"),
		"auto.offset.reset": "earliest", "enable.auto.commit": group.ID != "", "log_level": 2,
	})
	if err != nil {
		return err
	}
	if group.ID != "" {
		err = c.Subscribe(Topic, nil)
	} else {
		partitions := make([]kafka.TopicPartition, Partitions)
		for i := range partitions {
			partitions[i] = kafka.TopicPartition{Topic: new(Topic), Partition: int32(i), Offset: kafka.OffsetBeginning}
		}
		err = c.Assign(partitions)
	}
	for err == nil && ctx.Err() == nil {
		switch e := c.Poll(100).(type) {
		case *kafka.Message:
			take(string(e.Value))
		case kafka.Error:
			if e.IsFatal() {
				err = e
			}
		}
	}
	// Close polls too, and would commit the records that it drops.
	assigned, unknown := c.Assignment()
	return errors.Join(err, unknown, c.Pause(assigned), c.Close())
}
