package diagnosis

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// findings lists the problems and what was not examined. It ignores that the test machine's own disk may be nearly full.
func (c *diagnosed) findings() string {
	d, err := diagnose.Run(c.t.Context(), c.Client, diagnose.Options{})
	if err != nil {
		return err.Error()
	}
	var lines []string
	for _, f := range d.Findings {
		if f.Severity != diagnose.Info && f.Check != "disk-low" {
			lines = append(lines, fmt.Sprintf("%s: %s %s %v", f.Check, f.Summary, f.Cause, f.Proof))
		}
	}
	return strings.Join(append(lines, d.Unchecked...), "\n")
}

func (c *diagnosed) awaitHealthy() {
	c.t.Helper()
	c.await(`^$`, c.findings)
}

func TestDiagnoseAClusterThatFallsApartInCI(t *testing.T) {
	slots.Parallel(t)
	c := startProcesses(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 2, Secure: true}, "shutdown.timeout.ms=4000")
	c.CreateTopic("orders", 2, 1, "cleanup.policy=compact")
	c.Commit("billing", "orders", 0)
	c.awaitHealthy()
	for _, o := range []diagnose.Options{{Topics: []string{"typo"}}, {Groups: []string{"typo"}}} {
		if _, err := diagnose.Run(t.Context(), c.Client, o); err == nil || !strings.Contains(err.Error(), `"typo"`) {
			t.Errorf("%+v: got %v, want an error with the name", o, err)
		}
	}
	producer := c.NewClient(kgo.DisableIdempotentWrite())
	for range 10 {
		producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"})
	}
	c.await(`^produce-refused: 1 partition .*10 refusals`, c.findings)

	_, err := c.AdminClient.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "log.dir.min.free.bytes", Value: new("1000000000000000")}})
	c.Must(err)
	c.await(`disk-full: 2 disks full`, c.findings)
	producer.Produce(t.Context(), &kgo.Record{Topic: "orders", Key: []byte("k")}, nil)
	c.await(`produce-refused: .*A disk of the leader`, c.findings)

	c.Stop("storage-2")
	c.Stop("coordinator-1")
	c.await(`no-coordinator: .*offline: 1 partition .*node 2`, c.findings)
	c.Kill("controller-1")
	c.await(`^no-controller: .*offline: 1 partition `, c.findings)
	c.Kill("storage-1")
	c.Kill("gateway-1")
	c.Kill("gateway-2")
}

// BenchmarkLargeCluster has 5,000 topics and 10,000 groups, each of which lags in one of them.
func BenchmarkLargeCluster(b *testing.B) {
	const topics, groups = 5000, 10_000
	c := connect(b, testkit.StartAll(b, testkit.AllOptions{}).Bootstrap)
	var names []string
	var records []*kgo.Record
	for i := range topics {
		names = append(names, fmt.Sprint("topic-", i))
		for range 2 {
			records = append(records, &kgo.Record{Topic: names[i], Timestamp: time.Now().Add(-time.Hour)})
		}
	}
	c.AdminClient.SetTimeoutMillis(300_000)
	_, err := c.AdminClient.CreateTopics(b.Context(), 1, 1, nil, names...)
	c.Must(err)
	c.Must(c.Client.ProduceSync(b.Context(), records...).FirstErr())
	var commits errgroup.Group
	commits.SetLimit(64)
	for i := range groups {
		commits.Go(func() error {
			var offsets kadm.Offsets
			offsets.AddOffset(names[i%topics], 0, int64(i/topics), -1)
			return c.AdminClient.CommitAllOffsets(b.Context(), fmt.Sprint("group-", i), offsets)
		})
	}
	c.Must(commits.Wait())
	for want, q := range map[int]report.LagQuery{groups: {}, 2: {Topics: names[:1]}, 1: {Groups: []string{"group-1"}}} {
		b.Run(fmt.Sprint("lag-of-", want), func(b *testing.B) {
			for b.Loop() {
				if got, err := report.Lag.Get(b.Context(), c.Client, q); err != nil || len(got.Rows) != want || got.Missing != nil {
					b.Fatalf("got %d groups (%v, %v), want %d", len(got.Rows), got.Missing, err, want)
				}
			}
		})
	}
	b.Run("diagnose", func(b *testing.B) {
		for b.Loop() {
			if got := c.findings(); got != "" {
				b.Fatalf("got %s, want no problems", got)
			}
		}
	})
}
