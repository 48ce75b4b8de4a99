package mirrors

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestAReversalKeepsWhatTheStandbyNeverHad(t *testing.T) {
	slots.Parallel(t)
	a := startOne(t, nil)
	b := startOne(t, nil)
	for _, topic := range []string{"ledger", "purged"} {
		a.CreateTopic(topic, 1, -1, "retention.ms=-1")
		a.write(topic, 0, "a", "b")
	}
	b.Runf("links create a --source %s --topics ledger --from end", a.address)
	b.Runf("links create whole --source %s --topics purged", a.address)
	b.awaitCopy(a, "ledger", "purged")
	b.Run("mirrors failover '*' --execute")
	b.DeleteRecords("purged", 1)
	b.write("ledger", 0, "c")

	a.Runf("links create b --source %s --topics '.*'", b.address)
	if out := a.Run("mirrors reverse '*' --link b --execute"); !strings.Contains(out, `"ledger" has older`) || strings.Contains(out, `"purged" has`) {
		t.Errorf("want only ledger to keep its own retention:\n%s", out)
	}
	a.awaitCopy(b, "ledger")
	a.AwaitStart("purged", 1)
	a.wantValues("ledger", "a", "b", "c")
	a.awaitMirror("ledger", "to know its source's start", func(m report.Mirror) bool { return m.Copies[0].SourceStart != nil })
	if out := a.Run("configs delete topic ledger retention.ms retention.bytes"); !strings.Contains(out, "2 records") {
		t.Errorf("the cost does not count the history:\n%s", out)
	}
	a.AwaitStart("ledger", 2)
}

func TestAReversalTakesNoOverrideBackAndHidesNoGap(t *testing.T) {
	slots.Parallel(t)
	a := startOne(t, nil)
	b := startOne(t, nil)
	for _, topic := range []string{"shorter", "same", "trimmed"} {
		a.CreateTopic(topic, 1, -1, "retention.ms=-1")
		a.write(topic, 0, "a", "b")
	}
	b.Runf("links create shorter --source %s --topics shorter -c retention.ms=1d", a.address)
	b.Runf("links create same --source %s --topics same -c retention.ms=-1", a.address)
	b.Runf("links create trimmed --source %s --topics trimmed", a.address)
	b.awaitCopy(a, "shorter", "same", "trimmed")
	b.Run("mirrors failover '*' --execute")
	a.DeleteRecords("trimmed", 1)

	a.Runf("links create b --source %s --topics '.*'", b.address)
	out := a.Run("mirrors reverse '*' --link b --execute")
	if !strings.Contains(out, `"shorter" has`) || strings.Contains(out, `"same" has`) {
		t.Errorf("want only shorter to keep its own retention:\n%s", out)
	}
	a.Run("mirrors list --wait")
	a.wantValues("trimmed", "a", "b")
}

func TestARetentionThatWasChangedAsThePrimaryHidesNoGap(t *testing.T) {
	slots.Parallel(t)
	a := startOne(t, nil)
	b := startOne(t, nil)
	a.CreateTopic("orders", 1, -1, "retention.ms=-1")
	a.write("orders", 0, "a", "b")
	b.Runf("links create a --source %s --topics orders", a.address)
	b.awaitCopy(a, "orders")
	b.Run("mirrors failover orders --execute")
	b.Run("configs set topic orders retention.ms=1d")
	b.DeleteRecords("orders", 1)

	b.Run("mirrors reverse orders --link a --execute")
	b.Run("mirrors list --wait")
	b.wantValues("orders", "a", "b")
}

func TestAPromotionNamesWhatIsMissingAndWhatExpires(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, map[string]string{"log.initial.task.delay.ms": "3600000"})
	here := startOne(t, map[string]string{"log.initial.task.delay.ms": "0", "log.retention.check.interval.ms": "100"})
	for _, topic := range []string{"standby", "short"} {
		source.CreateTopic(topic, 1, -1)
		old := &kgo.Record{Topic: topic, Value: []byte("old"), Timestamp: time.Now().Add(-30 * 24 * time.Hour)}
		must(t, source.Client.ProduceSync(wait.Context(t), old).FirstErr())
	}
	here.Runf("links create old --source %s --topics '.*'", source.address)
	here.awaitCopy(source, "standby", "short")
	here.Run("configs set topic short retention.ms=1d")
	here.AwaitStart("short", 1)
	here.wantValues("standby", "old")
	if out := here.Run("mirrors promote standby"); !strings.Contains(out, `"standby" loses up to 1 record`) {
		t.Errorf("the preview does not say what retention deletes:\n%s", out)
	}

	here.refuses("mirrors verify short", "older records")
	here.awaitMirror("short", "to know its source's start", func(m report.Mirror) bool { return m.Copies[0].SourceStart != nil })
	if out := here.Run("mirrors promote short"); !strings.Contains(out, "lacks 1 older offset") {
		t.Errorf("the promotion does not say what the archive has deleted:\n%s", out)
	}
	here.Run("configs delete topic short retention.ms")
	here.awaitMirror("short", "to lack a record", func(m report.Mirror) bool { return m.Copies[0].LagRecords() == 1 })
	if out := here.Run("mirrors failover short"); !strings.Contains(out, "oldest offsets") {
		t.Errorf("the failover does not say what is missing:\n%s", out)
	}
	here.refuses("mirrors list short --wait", "oldest offsets")
	here.refuses("mirrors promote short --execute", "--partial")
	here.Run("mirrors promote short --partial --execute")
}

// TestAllReplicasOfAStandbyRecoverByThemselves loses a transaction's marker in a gap, and a tombstone to compaction.
func TestAllReplicasOfAStandbyRecoverByThemselves(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, map[string]string{"log.cleaner.backoff.ms": "100"})
	c := startProcesses(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1})
	source.CreateTopic("purged", 1, -1)
	source.CreateTopic("table", 1, -1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01", "delete.retention.ms=1")
	writer := source.NewClient(kgo.TransactionalID("writer"))
	must(t, writer.BeginTransaction())
	writeWith(t, writer, "purged", 0, "open")
	source.write("table", 0, "kept", "erased")
	c.Runf("links create old --source %s --topics '.*' -r 2 -c min.insync.replicas=2", source.address)
	c.awaitCopy(source, "purged", "table")
	c.Run("mirrors pause '*'")

	must(t, writer.EndTransaction(wait.Context(t), true))
	wait.For(t, "the marker", func() bool { ends, err := source.EndOffsets("purged"); return err == nil && ends[0] == 2 })
	source.DeleteRecords("purged", 2)
	source.write("purged", 0, "after")
	must(t, source.Client.ProduceSync(wait.Context(t), &kgo.Record{Topic: "table", Key: []byte("erased")}).FirstErr())
	keys := func(c *linkSide) string { return c.Run("consume table -o json") }
	wait.For(t, "the tombstone to go", func() bool {
		source.write("table", 0, "tick")
		return !strings.Contains(keys(source), "erased")
	})
	c.Run("mirrors resume '*'")
	c.Run("mirrors list --wait")
	c.Run("mirrors verify")

	for range 2 {
		if got := keys(c); strings.Contains(got, "erased") || !strings.Contains(got, "kept") {
			t.Errorf("the table has %s, want the key kept and not erased", got)
		}
		if got := c.committedUpTo("purged", "after"); fmt.Sprint(got) != "[after]" {
			t.Errorf("got %q, want only the record after the gap", got)
		}
		c.swapLeaders("purged", "table")
	}
}

// swapLeaders lets the other of two replicas lead partition 0.
func (c *linkSide) swapLeaders(topics ...string) {
	c.t.Helper()
	for _, topic := range topics {
		described, err := c.AdminClient.ListTopics(wait.Context(c.t), topic)
		must(c.t, err)
		p := described[topic].Partitions[0]
		other := p.Replicas[0] + p.Replicas[1] - p.Leader
		_, err = c.AdminClient.AlterPartitionAssignments(wait.Context(c.t), kadm.AlterPartitionAssignmentsReq{topic: {0: {other, p.Leader}}})
		must(c.t, err)
		wait.Until(c.t, "another leader of "+topic, func() error {
			c.AdminClient.ElectLeaders(wait.Context(c.t), kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}})
			if now, err := c.AdminClient.ListTopics(wait.Context(c.t), topic); err != nil || now[topic].Partitions[0].Leader != other {
				return fmt.Errorf("got %+v (%w), want node %d", now[topic].Partitions[0], err, other)
			}
			return nil
		})
	}
}
