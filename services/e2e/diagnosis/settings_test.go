package diagnosis

import (
	"errors"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// printsEventually returns a function that waits until the output of a command matches.
func printsEventually(t *testing.T, p *testkit.Playground) func(command, pattern string) {
	shell := testkit.NewShell(t, p.Bootstrap[0])
	return func(command, pattern string) {
		t.Helper()
		wait.Until(t, command, func() error {
			if out := shell.Run("chancery " + command); !regexp.MustCompile(pattern).MatchString(out) {
				return fmt.Errorf("got %s\nwant %s", out, pattern)
			}
			return nil
		})
	}
}

func TestAMissingLineDeletesAndOpensNothing(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Properties: map[string]string{
		"log.retention.hours": "4320", "log.retention.check.interval.ms": "100",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
	}})
	prints := printsEventually(t, p)
	prints("configs get cluster log.retention.hours", `log.retention.ms +180d +file +node 1`)
	p.RestartWith("storage-1", "log.retention.hours")
	prints("diagnose", `log.retention.ms: gateway 1 .* has 15552000000 .*, but node 1 has 604800000`)
	for _, name := range []string{"controller-1", "coordinator-1", "gateway-1"} {
		p.RestartWith(name, "log.retention.hours")
	}
	prints("diagnose", `log.retention.ms: node 1 has 604800000 \(the default\), but the cluster has 15552000000`)

	c := testkit.Connect(t, p.Bootstrap)
	c.CreateTopic("history", 1, 1)
	c.CreateTopic("control", 1, 1, "retention.ms=604800000")
	for _, topic := range []string{"history", "control"} {
		c.Must(c.Client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("old"), Timestamp: time.Now().AddDate(0, -1, 0)}).FirstErr())
	}
	prints("topics describe control -o json", `"start_offset": ?1`)
	prints("consume history -o value", `^old\n$`)
	p.RestartWith("storage-1", "log.retention.hours=168")
	prints("topics describe history -o json", `"start_offset": ?1`)

	p.RestartWith("gateway-1", "authorizer.class.name", "super.users")
	prints("diagnose", "super-users-inherited")
	p.RestartWith("gateway-1", "super.users=")
	if _, err := testkit.Connect(t, p.Bootstrap).AdminClient.DeleteTopic(t.Context(), "history"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("through a gateway without the authorizer's line: got %v, want a denial", err)
	}
	p.RestartWith("gateway-1", "authorizer.class.name=")
	prints("topics list", "history")
}

func TestOneProcessWithoutItsFileDeletesAndOpensNothing(t *testing.T) {
	slots.Parallel(t)
	const soon = "log.retention.check.interval.ms"
	dir := t.TempDir()
	start := func(properties map[string]string) *testkit.All {
		properties[soon] = "100"
		return testkit.StartAll(t, testkit.AllOptions{Dir: dir, Properties: properties})
	}
	first := start(map[string]string{
		"log.retention.hours":   "4320",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
	})
	c := testkit.Connect(t, []string{first.Bootstrap})
	c.CreateTopic("history", 1, 1)
	c.Must(c.Client.ProduceSync(t.Context(), &kgo.Record{Topic: "history", Value: []byte("old"), Timestamp: time.Now().AddDate(0, -1, 0)}).FirstErr())
	first.Stop()

	forgotten := start(map[string]string{}) // Each start has another port.
	if _, err := testkit.Connect(t, []string{forgotten.Bootstrap}).AdminClient.DeleteTopic(t.Context(), "history"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("on a listener that the file did not have: got %v, want a denial", err)
	}
	forgotten.Stop()

	c = testkit.Connect(t, []string{start(map[string]string{"authorizer.class.name": ""}).Bootstrap})
	c.CreateTopic("control", 1, 1, "retention.ms=604800000")
	c.Must(c.Client.ProduceSync(t.Context(), &kgo.Record{Topic: "control", Timestamp: time.Now().AddDate(0, -1, 0)}).FirstErr())
	startOf := func(topic string) int64 {
		offsets, err := c.AdminClient.ListStartOffsets(t.Context(), topic)
		c.Must(err)
		return offsets[topic][0].Offset
	}
	wait.For(t, "retention to delete the control's record", func() bool { return startOf("control") == 1 })
	if got := startOf("history"); got != 0 {
		t.Errorf("the history starts at offset %d, want 0", got)
	}
}

func TestRunningProcessesTakeEditedSettings(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 2})
	prints := printsEventually(t, p)
	c := testkit.Connect(t, p.Bootstrap)
	// The ids fall into the shards of both coordinators.
	expect := func(want error) {
		t.Helper()
		for i := range 8 {
			wait.Until(t, "the answer to a transaction of ten minutes", func() error {
				req := kmsg.NewPtrInitProducerIDRequest()
				req.TransactionalID = new(fmt.Sprint("id", i))
				req.TransactionTimeoutMillis = 600_000
				resp, err := req.RequestWith(t.Context(), c.Client)
				if err == nil && !errors.Is(kerr.ErrorForCode(resp.ErrorCode), want) {
					err = fmt.Errorf("got the code %d, want %s", resp.ErrorCode, fmt.Sprint(want))
				}
				return err
			})
		}
	}
	p.RestartWith("coordinator-1", "transaction.max.timeout.ms=1000")
	prints("diagnose", `transaction.max.timeout.ms: coordinator .* has 1000, but the cluster has 900000`)
	if metrics := testkit.Metrics(t, p.Process("controller-1").Addresses["admin"]); !regexp.MustCompile(`disagreement\{key="transaction.max`).MatchString(metrics) {
		t.Error("the controller has no metric for the disagreement")
	}
	expect(nil)
	p.RestartWith("coordinator-2", "transaction.max.timeout.ms=1000")
	expect(kerr.InvalidTransactionTimeout)
	p.RestartWith("coordinator-1", "transaction.max.timeout.ms")
	p.RestartWith("coordinator-2", "transaction.max.timeout.ms")
	expect(nil)

	p.RestartWith("controller-1", "num.partitions=7")
	prints("topics create orders", `orders +7`)
}
