package testkit

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/wait"
)

// Cluster is a running cluster of any shape, as a test's clients and commands see it. A package's own fixture embeds it, and adds only
// what its subject needs.
type Cluster struct {
	Client      *kgo.Client
	AdminClient *kadm.Client

	t       testing.TB
	address string
	options []kgo.Opt

	// The shell is made at its first use, because it needs the binary.
	shellOnce sync.Once
	shell     *Shell
}

// Connect returns the cluster at some addresses. The options apply to all its clients.
func Connect(t testing.TB, bootstrap []string, options ...kgo.Opt) *Cluster {
	t.Helper()
	c := &Cluster{t: t, address: bootstrap[0], options: append([]kgo.Opt{kgo.SeedBrokers(bootstrap...)}, options...)}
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

// Shell returns the shell whose commands talk to the cluster's first address.
func (c *Cluster) Shell() *Shell {
	c.shellOnce.Do(func() { c.shell = NewShell(c.t, c.address) })
	return c.shell
}

// Run runs chancery with arguments in the shell's syntax, and returns its output. It must succeed.
func (c *Cluster) Run(arguments string) string {
	c.t.Helper()
	return c.Shell().MustRun("chancery " + arguments)
}

// Runf is Run with a format.
func (c *Cluster) Runf(format string, args ...any) string {
	c.t.Helper()
	return c.Run(fmt.Sprintf(format, args...))
}

// CreateTopic takes configs as key=value, and -1 for the default number of replicas.
func (c *Cluster) CreateTopic(name string, partitions int32, replicas int16, configs ...string) {
	c.t.Helper()
	CreateTopic(wait.Context(c.t), c.t, c.AdminClient, name, partitions, replicas, configs...)
}

// SetTopicConfig changes one config of a topic.
func (c *Cluster) SetTopicConfig(topic, key, value string) {
	c.t.Helper()
	results, err := c.AdminClient.AlterTopicConfigs(wait.Context(c.t), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	c.Must(err)
	c.Must(results[0].Err)
}

// TopicConfig returns one config of a topic, or nothing while the topic cannot be described.
func (c *Cluster) TopicConfig(topic, key string) string {
	described, _ := c.AdminClient.DescribeTopicConfigs(wait.Context(c.t), topic) // The list is then empty.
	for _, d := range described {
		for _, config := range d.Configs {
			if config.Key == key {
				return config.MaybeValue()
			}
		}
	}
	return ""
}

// Committed returns a group's offset in partition 0, or -1 while it has none that can be fetched.
func (c *Cluster) Committed(group, topic string) kadm.Offset {
	offsets, err := c.AdminClient.FetchOffsets(wait.Context(c.t), group)
	if o, ok := offsets.Lookup(topic, 0); err == nil && ok {
		return o.Offset
	}
	return kadm.Offset{At: -1}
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
