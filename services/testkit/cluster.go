package testkit

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/wait"
)

// Cluster is a running cluster of any shape, as a test's Kafka clients see it. A package's own fixture embeds it, and adds only what
// its subject needs.
type Cluster struct {
	Client      *kgo.Client
	AdminClient *kadm.Client

	t       testing.TB
	options []kgo.Opt
}

// Connect returns the cluster at some addresses. The options apply to all its clients.
func Connect(t testing.TB, bootstrap []string, options ...kgo.Opt) *Cluster {
	t.Helper()
	c := &Cluster{t: t, options: append([]kgo.Opt{kgo.SeedBrokers(bootstrap...)}, options...)}
	c.Client = c.NewClient()
	c.AdminClient = kadm.NewClient(c.Client)
	return c
}

// NewClient returns another client. Its options override those of Connect.
func (c *Cluster) NewClient(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	return NewClient(c.t, slices.Concat(c.options, options)...)
}

// Must ends the test if there is an error.
func (c *Cluster) Must(err error) {
	c.t.Helper()
	Must(c.t, err)
}

// CreateTopic takes configs as key=value, and -1 for the default number of replicas.
func (c *Cluster) CreateTopic(name string, partitions int32, replicas int16, configs ...string) {
	c.t.Helper()
	CreateTopic(wait.Context(c.t), c.t, c.AdminClient, name, partitions, replicas, configs...)
}

// Commit sets a group's offset in partition 0.
func (c *Cluster) Commit(group, topic string, offset int64) {
	c.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	c.Must(c.AdminClient.CommitAllOffsets(wait.Context(c.t), group, offsets))
}

// NewClient returns a client that is closed when the test ends.
func NewClient(t testing.TB, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(options...)
	Must(t, err)
	t.Cleanup(client.Close)
	return client
}

// CreateTopic takes configs as key=value.
func CreateTopic(ctx context.Context, t testing.TB, admin *kadm.Client, name string, partitions int32, replicas int16, configs ...string) {
	t.Helper()
	values := map[string]*string{}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		values[key] = &value
	}
	_, err := admin.CreateTopic(ctx, partitions, replicas, values, name)
	Must(t, err)
}
