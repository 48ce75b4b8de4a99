package mirrors

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// linkSide is the source or the target of a link.
type linkSide struct {
	*testkit.Cluster
	t *testing.T
	// address is where links, commands and the cluster's own client connect.
	address string
	// One of them is set.
	all        *testkit.All
	playground *testkit.Playground
}

// quick has short intervals and few internal partitions, with the given properties on top.
func quick(more map[string]string) map[string]string {
	properties := testkit.IgnoringDiskUsage(map[string]string{
		"mirroring.sync.interval.ms": "200", "mirroring.configs.interval.ms": "200", "offsets.topic.num.partitions": "3",
		"transaction.state.log.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "2",
		"group.initial.rebalance.delay.ms": "0", "auto.create.topics.enable": "false",
	})
	maps.Copy(properties, more)
	return properties
}

// startOne runs a cluster in the test's process.
func startOne(t *testing.T, properties map[string]string) *linkSide {
	t.Helper()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: quick(properties)})
	c := connectTo(t, all.Bootstrap)
	c.all = all
	return c
}

// startProcesses runs a cluster of real processes behind one address, by default with one mirroring instance.
func startProcesses(t *testing.T, o testkit.PlaygroundOptions) *linkSide {
	t.Helper()
	o.Properties = quick(o.Properties)
	o.NoNodePorts = true
	o.Mirroring = max(o.Mirroring, 1)
	p := testkit.StartPlayground(t, o)
	if testkit.LoginFor(p.Bootstrap) != nil {
		t.Skip("the links of these tests do not log in")
	}
	c := connectTo(t, p.Bootstrap[0])
	c.playground = p
	return c
}

// connectTo returns a cluster with clients whose records name their partitions.
func connectTo(t *testing.T, address string, options ...kgo.Opt) *linkSide {
	options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	connected := testkit.Connect(t, []string{address}, options...)
	return &linkSide{Cluster: connected, t: t, address: address}
}

var must = testkit.Must

// write appends one batch with the values.
func (c *linkSide) write(topic string, partition int32, values ...string) {
	c.t.Helper()
	writeWith(c.t, c.Client, topic, partition, values...)
}

func writeWith(t *testing.T, client *kgo.Client, topic string, partition int32, values ...string) {
	t.Helper()
	records := make([]*kgo.Record, len(values))
	for i, value := range values {
		records[i] = &kgo.Record{Topic: topic, Partition: partition, Key: []byte(value), Value: []byte(value)}
	}
	must(t, client.ProduceSync(wait.Context(t), records...).FirstErr())
}

// awaitCopy waits until topics end here where they end at the source.
func (c *linkSide) awaitCopy(source *linkSide, topics ...string) {
	c.t.Helper()
	for _, topic := range topics {
		wait.Until(c.t, "the copy of "+topic, func() error {
			want, err := source.EndOffsets(topic)
			if err != nil {
				return err
			}
			if got, err := c.EndOffsets(topic); err != nil || !slices.Equal(got, want) {
				return fmt.Errorf("it ends at %v (%w), want %v; %s", got, err, want, c.Shell().Run("chancery mirrors list --partitions"))
			}
			return nil
		})
	}
}

// awaitMirror waits until a topic's row in the report passes a test, and returns it.
func (c *linkSide) awaitMirror(topic, what string, passes func(report.Mirror) bool) (row report.Mirror) {
	c.t.Helper()
	wait.Until(c.t, topic+" "+what, func() error {
		result, err := report.Mirrors.Get(wait.Context(c.t), c.Client, report.MirrorsQuery{Topics: []string{topic}})
		if err != nil || len(result.Rows) != 1 || !passes(result.Rows[0]) {
			return fmt.Errorf("got %+v (%w)", result, err)
		}
		row = result.Rows[0]
		return nil
	})
	return row
}

func (c *linkSide) awaitState(topic string, state mirror.State) report.Mirror {
	c.t.Helper()
	return c.awaitMirror(topic, "to be "+string(state), func(m report.Mirror) bool { return m.State == state })
}

// awaitLink waits until a link's row in the report passes a test, and returns it.
func (c *linkSide) awaitLink(link, what string, passes func(report.MirrorLink) bool) (row report.MirrorLink) {
	c.t.Helper()
	wait.Until(c.t, "the link "+link+" "+what, func() error {
		result, err := report.Links.Get(wait.Context(c.t), c.Client, report.LinkQuery{Link: link})
		if err != nil || len(result.Rows) != 1 || !passes(result.Rows[0]) {
			return fmt.Errorf("got %+v (%w)", result, err)
		}
		row = result.Rows[0]
		return nil
	})
	return row
}
