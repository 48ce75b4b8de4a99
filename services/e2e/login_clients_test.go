package e2e_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/slots"
)

const loginTopic = "logins"

// credentials are one way to authenticate. An empty mechanism means mutual TLS.
type credentials struct {
	*testkit.Logins
	address, mechanism, bearerToken string
}

// loginProducer connects a client library, and returns a function that writes one record.
type loginProducer func(*testing.T, credentials) func(value []byte) error

// TestClientsReauthenticate keeps each library producing by each mechanism, through several sessions and a new certificate.
func TestClientsReauthenticate(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})
	testkit.CreateTopics(t.Context(), t, testkit.AdminOf(t, []string{l.Open}), 1, 1, nil, loginTopic)
	// Pauses make this at least 3.5 s per round, which outlasts a session.
	records := 70 * testkit.NumberFromEnv(t, "CHANCERY_E2E_ROUNDS", 1)
	var producers sync.WaitGroup
	defer producers.Wait()
	for library, connect := range map[string]loginProducer{"franz-go": franzLogin, "sarama": saramaLogin, "librdkafka": confluentLogin} {
		for _, mechanism := range []string{"", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"} {
			c := credentials{l, l.SASL, mechanism, l.CA.Token(testkit.User, nil)}
			if mechanism == "" {
				c.address = l.MutualTLS
			}
			producers.Go(func() {
				t.Run(library+"/"+mechanism, func(t *testing.T) {
					produce := connect(t, c)
					for i := range records {
						if err := produce(make([]byte, i%40*500)); err != nil {
							t.Fatalf("record %d: got %v, want no error", i, err)
						}
						time.Sleep(50 * time.Millisecond)
					}
				})
			})
		}
	}
	next := l.CA.Issue("server")
	pki.Write(t, l.Server.File, next.PEM)
	for _, address := range []string{l.SASL, l.MutualTLS, l.Controller} {
		l.AwaitCertificate(t, address, next)
	}
}

func (c credentials) franzMechanism() sasl.Mechanism {
	account := scram.Auth{User: testkit.User, Pass: testkit.Password}
	return map[string]sasl.Mechanism{
		"PLAIN": plain.Auth{User: testkit.User, Pass: testkit.Password}.AsMechanism(), "OAUTHBEARER": oauth.Auth{Token: c.bearerToken}.AsMechanism(),
		"SCRAM-SHA-256": account.AsSha256Mechanism(), "SCRAM-SHA-512": account.AsSha512Mechanism(),
	}[c.mechanism]
}

func franzLogin(t *testing.T, c credentials) func([]byte) error {
	opts := []kgo.Opt{kgo.DialTLSConfig(c.TLS()), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0)}
	if c.mechanism != "" {
		opts = append(opts, kgo.SASL(c.franzMechanism()))
	}
	client := testkit.ClientOf(t, []string{c.address}, opts...)
	return func(value []byte) error {
		return client.ProduceSync(t.Context(), &kgo.Record{Topic: loginTopic, Value: value}).FirstErr()
	}
}

func saramaLogin(t *testing.T, c credentials) func([]byte) error {
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	config.Producer.Return.Successes = true
	config.Producer.Retry.Max = 0
	config.Net.TLS.Enable = true
	config.Net.TLS.Config = c.TLS()
	s := &config.Net.SASL
	s.Enable = c.mechanism != ""
	s.Mechanism = sarama.SASLMechanism(c.mechanism)
	s.User = testkit.User
	s.Password = testkit.Password
	s.TokenProvider = c
	s.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &borrowedScram{mechanism: c.franzMechanism()} }
	producer, err := sarama.NewSyncProducer([]string{c.address}, config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { producer.Close() })
	return func(value []byte) error {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: loginTopic, Value: sarama.ByteEncoder(value)})
		return err
	}
}

func (c credentials) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: c.bearerToken}, nil
}

// borrowedScram lends franz-go's SCRAM to sarama, which has none of its own.
type borrowedScram struct {
	mechanism sasl.Mechanism
	session   sasl.Session
	done      bool
}

func (*borrowedScram) Begin(_, _, _ string) error { return nil }
func (s *borrowedScram) Done() bool               { return s.done }
func (s *borrowedScram) Step(challenge string) (_ string, err error) {
	var message []byte
	if s.session == nil {
		s.session, message, err = s.mechanism.Authenticate(context.Background(), "")
	} else {
		s.done, message, err = s.session.Challenge([]byte(challenge))
	}
	return string(message), err
}
