//go:build cgo

package e2e_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// With one storage node, the coordinators' node id cannot change, so only the gateway can make librdkafka read their new address.
func TestLibrdkafkaFindsItsCoordinatorsAfterTheirGatewayHasLeft(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 2, Controllers: 1, Coordinators: 1})
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.RecoveryTime)
	defer cancel()
	topic := "orders"
	adm := testkit.AdminOf(t, p.Bootstrap)
	testkit.CreateTopics(ctx, t, adm, 1, 1, nil, topic)
	// librdkafka does not wait for a coordinator that is still loading.
	wait.Within(ctx, t, "the group's coordinator", func() (bool, error) {
		_, err := adm.FetchOffsets(ctx, "reader")
		return err == nil || errors.Is(err, kerr.GroupIDNotFound), err
	})
	p.Stop("gateway-2")
	// The timeouts outlast the test, so that they cannot come to the client's rescue.
	const never = int(10 * time.Minute / time.Millisecond)
	producer, err := kafka.NewProducer(clients.ConfluentConfig(p.Bootstrap, kafka.ConfigMap{
		"transactional.id": "writer", "transaction.timeout.ms": never, "socket.timeout.ms": never / 2, "go.delivery.reports": false, "log_level": 0,
	}))
	testkit.Must(t, err)
	defer producer.Close()
	consumer, err := kafka.NewConsumer(clients.ConfluentConfig(p.Bootstrap, kafka.ConfigMap{"group.id": "reader", "log_level": 0}))
	testkit.Must(t, err)
	defer consumer.Close()
	testkit.Must(t, producer.InitTransactions(ctx))
	work := func() {
		t.Helper()
		partition := kafka.TopicPartition{Topic: &topic, Offset: 1}
		testkit.Must(t, errors.Join(producer.BeginTransaction(), producer.Produce(&kafka.Message{TopicPartition: partition}, nil)))
		testkit.Must(t, producer.CommitTransaction(ctx))
		_, err := consumer.CommitOffsets([]kafka.TopicPartition{partition})
		testkit.Must(t, err)
	}
	work()
	p.Restart("gateway-2")
	p.Stop("gateway-1")
	work()
}
