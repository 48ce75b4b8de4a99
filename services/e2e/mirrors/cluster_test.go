package mirrors

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// cluster is a Chancery with a client and the command line.
type cluster struct {
	*testkit.Cluster
	t *testing.T
	// address is where links, commands and the cluster's own client connect.
	address string
	shell   *testkit.Shell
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
func startOne(t *testing.T, properties map[string]string) *cluster {
	t.Helper()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: quick(properties)})
	c := connectTo(t, all.Bootstrap)
	c.all = all
	return c
}

// startProcesses runs a cluster of real processes behind one address, by default with one mirroring instance.
func startProcesses(t *testing.T, o testkit.PlaygroundOptions) *cluster {
	t.Helper()
	o.Properties, o.NoNodePorts, o.Mirroring = quick(o.Properties), true, max(o.Mirroring, 1)
	p := testkit.StartPlayground(t, o)
	if testkit.LoginFor(p.Bootstrap) != nil {
		t.Skip("the links of these tests do not log in")
	}
	c := connectTo(t, p.Bootstrap[0])
	c.playground = p
	return c
}

// connectTo returns a cluster with clients whose records name their partitions.
func connectTo(t *testing.T, address string, options ...kgo.Opt) *cluster {
	options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	connected := testkit.Connect(t, []string{address}, options...)
	return &cluster{Cluster: connected, t: t, address: address, shell: testkit.NewShell(t, address)}
}

var must = testkit.Must

// run runs chancery with arguments in the shell's syntax, and returns its output. It must succeed.
func (c *cluster) run(format string, args ...any) string {
	c.t.Helper()
	return c.shell.MustRun("chancery " + fmt.Sprintf(format, args...))
}

// write appends one batch with the values.
func (c *cluster) write(topic string, partition int32, values ...string) {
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

// endOffsets returns the high watermarks of a topic by partition.
func (c *cluster) endOffsets(topic string) ([]int64, error) {
	return byPartition(c.AdminClient.ListEndOffsets(wait.Context(c.t), topic))
}

func byPartition(listed kadm.ListedOffsets, err error) (offsets []int64, _ error) {
	if err == nil {
		err = listed.Error()
	}
	for _, partitions := range listed {
		for _, p := range slices.Sorted(maps.Keys(partitions)) {
			offsets = append(offsets, partitions[p].Offset)
		}
	}
	return offsets, err
}

// awaitCopy waits until topics end here where they end at the source.
func (c *cluster) awaitCopy(source *cluster, topics ...string) {
	c.t.Helper()
	for _, topic := range topics {
		wait.Until(c.t, "the copy of "+topic, func() error {
			want, err := source.endOffsets(topic)
			if err != nil {
				return err
			}
			if got, err := c.endOffsets(topic); err != nil || !slices.Equal(got, want) {
				return fmt.Errorf("it ends at %v (%w), want %v; %s", got, err, want, c.shell.Run("chancery mirrors list --partitions"))
			}
			return nil
		})
	}
}

// awaitMirror waits until a topic's row in the report passes a test, and returns it.
func (c *cluster) awaitMirror(topic, what string, passes func(report.Mirror) bool) (row report.Mirror) {
	c.t.Helper()
	wait.Until(c.t, topic+" "+what, func() error {
		result, err := report.Mirrors.Get(wait.Context(c.t), c.Client, report.Query{Topics: []string{topic}})
		if err != nil || len(result.Rows) != 1 || !passes(result.Rows[0]) {
			return fmt.Errorf("got %+v (%w)", result, err)
		}
		row = result.Rows[0]
		return nil
	})
	return row
}

func (c *cluster) awaitState(topic string, state mirror.State) report.Mirror {
	c.t.Helper()
	return c.awaitMirror(topic, "to be "+string(state), func(m report.Mirror) bool { return m.State == state })
}

// awaitLink waits until a link's row in the report passes a test, and returns it.
func (c *cluster) awaitLink(link, what string, passes func(report.MirrorLink) bool) (row report.MirrorLink) {
	c.t.Helper()
	wait.Until(c.t, "the link "+link+" "+what, func() error {
		result, err := report.Links.Get(wait.Context(c.t), c.Client, report.Query{Link: link})
		if err != nil || len(result.Rows) != 1 || !passes(result.Rows[0]) {
			return fmt.Errorf("got %+v (%w)", result, err)
		}
		row = result.Rows[0]
		return nil
	})
	return row
}
