package testkit

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// Dial creates a client that logs in if the cluster is a secure playground.
func Dial(bootstrap []string, opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(ClientOptions(bootstrap, opts...)...)
}

// ClientOptions puts the addresses, and the login of a secure playground, before further options.
func ClientOptions(bootstrap []string, opts ...kgo.Opt) []kgo.Opt {
	base := []kgo.Opt{kgo.SeedBrokers(bootstrap...)}
	if l := LoginFor(bootstrap); l != nil {
		base = append(base, kgo.DialTLSConfig(l.TLS), kgo.SASL(scram.Auth{User: l.User, Pass: l.Password}.AsSha256Mechanism()))
	}
	return append(base, opts...)
}

// AdminOf makes an admin client that lives as long as the test.
func AdminOf(t testing.TB, bootstrap []string) *kadm.Client {
	t.Helper()
	return kadm.NewClient(ClientOf(t, bootstrap))
}

// ClientOf makes a client that lives as long as the test.
func ClientOf(t testing.TB, bootstrap []string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := Dial(bootstrap, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// CreateTopics makes topics; those that are there already are an error.
func CreateTopics(ctx context.Context, t *testing.T, adm *kadm.Client, partitions int32, replicas int16, configs map[string]*string, topics ...string) {
	t.Helper()
	responses, err := adm.CreateTopics(ctx, partitions, replicas, configs, topics...)
	if err == nil {
		err = responses.Error()
	}
	if err != nil {
		t.Fatalf("create topics: %v", err)
	}
}
