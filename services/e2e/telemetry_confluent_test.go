//go:build cgo

package e2e_test

import (
	"testing"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestTelemetryOfLibrdkafka(t *testing.T) {
	slots.Parallel(t)
	collector := testkit.StartCollector(t)
	bootstrap := []string{testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"otlp.endpoint": collector.URL}}).Bootstrap}
	subscribeToClientMetrics(t, bootstrap, "all", "*", "client_software_name=confluent.*")
	p, err := kafka.NewProducer(clients.ConfluentConfig(bootstrap, kafka.ConfigMap{"client.id": "app"}))
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if err := p.Produce(&kafka.Message{TopicPartition: kafka.TopicPartition{Topic: new("orders")}}, nil); err != nil {
		t.Fatal(err)
	}
	collector.Await(t, "org.apache.kafka.producer.", "client_id", "app")
}
