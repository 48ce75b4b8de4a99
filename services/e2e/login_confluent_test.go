//go:build cgo

package e2e_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func confluentLogin(t *testing.T, c credentials) func([]byte) error {
	config := kafka.ConfigMap{
		"bootstrap.servers": c.address, "retries": 0, "message.timeout.ms": 60_000, "log_level": 3, "security.protocol": "SSL",
		"ssl.ca.location": c.CA.File, "ssl.key.location": c.Client.File, "ssl.certificate.location": c.Client.File,
	}
	if c.mechanism != "" {
		config["security.protocol"] = "SASL_SSL"
		config["sasl.mechanism"] = c.mechanism
		config["sasl.username"] = testkit.User
		config["sasl.password"] = testkit.Password
	}
	p, err := kafka.NewProducer(&config)
	if err == nil && c.mechanism == "OAUTHBEARER" {
		err = p.SetOAuthBearerToken(kafka.OAuthBearerToken{TokenValue: c.bearerToken, Expiration: time.Now().Add(time.Hour), Principal: testkit.User})
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	reports := make(chan kafka.Event, 1)
	return func(value []byte) error {
		if err := p.Produce(&kafka.Message{TopicPartition: kafka.TopicPartition{Topic: new(loginTopic)}, Value: value}, reports); err != nil {
			return err
		}
		return (<-reports).(*kafka.Message).TopicPartition.Error
	}
}

func TestLibrdkafkaLogsInWithANewTenantsSettings(t *testing.T) {
	slots.Parallel(t)
	_, l := testkit.StartForTenants(t)
	printed := testkit.Onboard(t, l.Open, "acme", "--client", "librdkafka", "--ca-file", filepath.Join(t.TempDir(), "ca.pem"))
	config := kafka.ConfigMap{}
	for line := range strings.Lines(string(printed)) {
		testkit.Must(t, config.Set(strings.TrimSpace(line)))
	}
	client, err := kafka.NewAdminClient(&config)
	testkit.Must(t, err)
	defer client.Close()
	results, err := client.CreateTopics(t.Context(), []kafka.TopicSpecification{{Topic: "orders", NumPartitions: 1}})
	testkit.Must(t, err)
	if got := string(testkit.Run(t, "topics", "list", "-b", l.Open)); !strings.Contains(got, "@acme/orders") {
		t.Errorf("got %v and the topics\n%s\nwant @acme/orders", results, got)
	}
}
