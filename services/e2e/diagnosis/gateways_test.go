package diagnosis

import (
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// output returns a function that runs a command line against the cluster.
func (c *diagnosed) output(line string) func() string {
	return func() string { return c.Shell().Run(line) }
}

func TestGatewaysAreListedByName(t *testing.T) {
	slots.Parallel(t)
	host, err := os.Hostname()
	testkit.Must(t, err)
	host = regexp.QuoteMeta(host)
	c := startProcesses(t, testkit.PlaygroundOptions{Gateways: 2, Zones: 2}, "broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=500")
	c.await(`^\[.*"name": "`+host+`/1".*"zone": "a".*"connections": \d.*"zone": "b".*"cpu_limit_cores": [\d.]*[1-9].*"memory_bytes": [1-9]`,
		c.output("chancery gateways list -o json"))
	c.Kill("gateway-2")
	c.await(host+`/1 +a [^\n]* running [^\n]*% .*`+host+`/2 +b [^\n]* fenced`, c.output("chancery gateways list"))
	c.await(`gateway `+host+`/2 is fenced`, c.findings)
}

// quickTiering are the settings that move closed segments to the remote tier at once.
func quickTiering(more ...string) []string {
	return append(more, "remote.log.storage.system.enable=true", "log.initial.task.delay.ms=0", "log.retention.check.interval.ms=200")
}

// archive creates a topic whose records are only in the remote tier.
func (c *diagnosed) archive(topic string, records int) {
	c.CreateTopic(topic, 1, 1, "remote.storage.enable=true", "local.retention.ms=1")
	c.produce(c.Client, topic, records, time.Minute)
	c.AwaitLocalStart(topic, int64(records))
}

func TestReadsFromTheRemoteTierAreTraffic(t *testing.T) {
	slots.Parallel(t)
	all := testkit.StartAll(t, testkit.AllOptions{Properties: properties(quickTiering()...)})
	c := connect(t, all.Bootstrap)
	c.archive("archive", 1)
	c.Must(c.NewClient(kgo.ConsumeTopics("archive")).PollFetches(t.Context()).Err())
	q := report.TopicsQuery{Topics: []string{"archive"}}
	c.await(`Leader:1 .*BytesOutPerSecond:[1-9]`, reported(c, report.HotPartitions, q))
	c.await(`topic_bytes_out_total.from="tiering",topic="archive". 11\d\d\n`, c.page(all.Admin, "/metrics"))
	c.await(`BytesOutPerSecond:[1-9]`, reported(c, report.Throughput, report.ThroughputQuery{Topics: q.Topics}))
	// By now the node has counted the record both for a scrape and for a sample.
	c.await(`topic_messages_in_total.topic="archive". 1\n`, c.page(all.Admin, "/metrics"))
}
