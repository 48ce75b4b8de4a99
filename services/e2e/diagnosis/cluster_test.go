package diagnosis

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const patience = time.Minute

// diagnosed is a cluster whose findings, reports and metrics a test waits for.
type diagnosed struct {
	*testkit.Cluster
	*testkit.Playground
	t         testing.TB
	bootstrap []string
}

// properties adds settings, given as key=value, to those that keep a cluster small and quick.
func properties(more ...string) map[string]string {
	all := map[string]string{
		"offsets.topic.num.partitions": "4", "transaction.state.log.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "1", "remote.log.manager.task.interval.ms": "100",
		"remote.log.manager.task.retry.backoff.max.ms": "500", "log.cleaner.backoff.ms": "100",
	}
	for _, setting := range more {
		key, value, _ := strings.Cut(setting, "=")
		all[key] = value
	}
	return all
}

func connect(t testing.TB, bootstrap ...string) *diagnosed {
	options := []kgo.Opt{
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(50 * time.Millisecond),
	}
	if l := testkit.LoginFor(bootstrap); l != nil {
		options = append(options, kgo.DialTLSConfig(l.TLS), kgo.SASL(scram.Auth{User: l.User, Pass: l.Password}.AsSha256Mechanism()))
	}
	return &diagnosed{Cluster: testkit.Connect(t, bootstrap, options...), t: t, bootstrap: bootstrap}
}

// startProcesses runs one process of each service unless the options say otherwise.
func startProcesses(t *testing.T, o testkit.PlaygroundOptions, settings ...string) *diagnosed {
	o.Storage = max(1, o.Storage)
	o.Gateways = max(1, o.Gateways)
	o.Coordinators = max(1, o.Coordinators)
	o.Controllers = 1
	o.Properties = properties(settings...)
	p := testkit.StartPlayground(t, o)
	c := connect(t, p.Bootstrap...)
	c.Playground = p
	return c
}

// produce writes records of 1 KiB with one key and a given age to partition 0.
func (c *diagnosed) produce(client *kgo.Client, topic string, n int, age time.Duration) {
	c.t.Helper()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Key: []byte("customer-7"), Value: []byte(strings.Repeat("x", 1024)), Timestamp: time.Now().Add(-age)}
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	c.Must(client.ProduceSync(ctx, records...).FirstErr())
}

// await polls until the text matches a regular expression, in which a dot also matches a newline.
func (c *diagnosed) await(want string, text func() string) {
	c.t.Helper()
	pattern := regexp.MustCompile("(?s)" + want)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	wait.Within(ctx, c.t, "a match for "+want, func() (bool, error) {
		got := text()
		return pattern.MatchString(got), fmt.Errorf("got\n%.4000s", got)
	})
}

func (c *diagnosed) page(address, path string) func() string {
	return func() string {
		resp, err := http.Get("http://" + address + path)
		c.Must(err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		c.Must(err)
		return fmt.Sprintf("%d %s", resp.StatusCode, body)
	}
}

func (c *diagnosed) metrics(process string) func() string {
	return c.page(c.Process(process).Addresses["admin"], "/metrics")
}

func reported[Q report.Querier, T any](c *diagnosed, kind report.Kind[Q, T], q Q) func() string {
	return func() string {
		result, err := kind.Get(c.t.Context(), c.Client, q)
		return fmt.Sprintf("%+v %v", result, err)
	}
}
