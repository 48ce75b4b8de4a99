package mirrors

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/exactlyonce"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func beginTransaction(t *testing.T, c *linkSide, id string) *kgo.Client {
	t.Helper()
	client := c.NewClient(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	must(t, client.BeginTransaction())
	return client
}

func (c *linkSide) wantValues(topic string, want ...string) {
	c.t.Helper()
	if got := c.ReadCommitted(topic); !slices.Equal(got, want) {
		c.t.Errorf("%s has %v, want %v", topic, got, want)
	}
}

// copyOnce is an exactly-once application that copies from in to out. It returns after it has committed the last value.
func copyOnce(t *testing.T, address, last string) {
	t.Helper()
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(address), kgo.TransactionalID("copier"), kgo.ConsumerGroup("copier"),
		kgo.ConsumeTopics("in"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DefaultProduceTopic("out"), kgo.FetchMaxWait(100*time.Millisecond))
	must(t, err)
	defer session.Close()
	for ctx, done := wait.Context(t), false; !done; {
		fetches := session.PollFetches(ctx)
		must(t, fetches.Err0())
		var results []*kgo.Record
		for r := range fetches.RecordsAll() {
			results = append(results, &kgo.Record{Value: r.Value})
			done = done || string(r.Value) == last
		}
		if committed, err := exactlyonce.Transact(ctx, session, kgo.TryCommit, results...); !committed {
			t.Fatalf("the transaction was not committed: %v", err)
		}
	}
}

var small = testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1}

func TestFailoverSkipsNoInputAndLeavesNoTransactionOpen(t *testing.T) {
	slots.Parallel(t)
	source := startProcesses(t, small)
	target := startOne(t, map[string]string{"mirroring.offsets.max.wait.ms": "0"})
	for _, topic := range []string{"in", "out", "open"} {
		source.CreateTopic(topic, 1, -1)
	}
	source.write("in", 0, "1", "2")
	copyOnce(t, source.address, "2")
	target.Runf("links create primary --source %s --topics '.*'", source.address)
	target.awaitCommitted("copier", "in", 2)

	// A topic without transactions cannot have the application's output.
	target.Run("mirrors pause open")
	source.write("open", 0, "plain")
	source.write("in", 0, "2b")
	copyOnce(t, source.address, "2b")
	target.awaitCommitted("copier", "in", 3)
	target.Run("mirrors resume open")

	// The input arrives, and the output does not.
	target.Run("mirrors pause out")
	source.write("in", 0, "3", "4")
	copyOnce(t, source.address, "4")
	writeWith(t, beginTransaction(t, source, "never-ends"), "open", 0, "lost")
	target.awaitCopy(source, "in", "open")
	target.awaitSkipped("primary", report.SkippedOffsets, "out-0", "wait for it")
	target.awaitRounds("primary")
	target.commitOffset("local", "in", 99, "")

	// A source that is silent is worse than one that refuses connections.
	source.playground.Pause("gateway-1")
	defer source.playground.Resume("gateway-1")
	out := target.Run("mirrors failover --link primary --execute")
	end := target.awaitState("open", mirror.FailedOver).Copies[0].End
	if end.Offset != 2 || end.AbortedCount != 1 || end.Aborted[0].FirstOffset != 1 {
		t.Errorf("the mirror has ended with %+v, want the offset 2 and the transaction from 1; the command said:\n%s", end, out)
	}
	target.wantValues("open", "plain")
	target.wantValues("out", "1", "2", "2b")
	if got := target.Committed("local", "in").At; got != 5 {
		t.Errorf("a local group is at %d, want it moved back to the end, 5", got)
	}
	target.write("in", 0, "5")
	copyOnce(t, target.address, "5")
	target.wantValues("out", "1", "2", "2b", "3", "4", "5")
}

func TestFailoverReportsWhatWasNotCopied(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	target := startOne(t, nil)
	source.CreateTopic("orders", 1, -1)
	for i := range 40 {
		value := make([]byte, 200_000)
		rand.Read(value)
		must(t, source.Client.ProduceSync(wait.Context(t), &kgo.Record{Topic: "orders", Key: fmt.Append(nil, i), Value: value}).FirstErr())
	}
	source.commitOffset("billing", "orders", 40, "")
	target.Runf("links create primary --source %s --topics orders --rate 100KB", source.address)
	target.awaitMirror("orders", "to lag", func(m report.Mirror) bool { return m.Copies[0].SourceEnd == 40 && m.Copies[0].EndOffset > 0 })
	target.awaitLink("primary", "to know the group", func(l report.MirrorLink) bool { return len(l.StaleGroups) > 0 })
	source.all.Stop()
	wantOutput(t, target.Run("mirrors failover orders"), "auto.offset.reset=earliest", `^warning: .*"billing" \(not copied in full\)`)
	var losses []struct {
		EndOffset int64 `json:"end_offset"`
		NotCopied int64 `json:"not_copied"`
	}
	must(t, json.Unmarshal([]byte(target.Run("mirrors failover orders --execute -o json 2>/dev/null")), &losses))
	if have := int64(len(target.ReadCommitted("orders"))); len(losses) != 1 || have == 40 || losses[0].EndOffset != have || losses[0].NotCopied != 40-have {
		t.Errorf("%d of 40 records are here, and the command reports %+v", have, losses)
	}
	if got := target.Committed("billing", "orders").At; got != -1 {
		t.Errorf("the group is at %d, want no offset before its data", got)
	}
}

func TestFailBackTwice(t *testing.T) {
	slots.Parallel(t)
	a := startOne(t, nil)
	b := startOne(t, nil)
	a.CreateTopic("orders", 1, -1)
	a.write("orders", 0, "first")
	b.Runf("links create a --source %s --topics orders", a.address)
	want := []string{"first"}
	for round := range 2 {
		b.awaitCopy(a, "orders")
		b.Run("mirrors failover orders --execute")
		surplus := fmt.Sprint("surplus-", round)
		during := fmt.Sprint("during-", round)
		after := fmt.Sprint("after-", round)
		writeWith(t, a.NewClient(), "orders", 0, surplus, surplus, surplus)
		a.commitOffset("billing", "orders", int64(len(want)), "")
		a.commitOffset("only-at-a", "orders", int64(len(want)+1), "")
		writeWith(t, b.NewClient(), "orders", 0, during, during)
		want = append(want, during, during)
		b.commitOffset("billing", "orders", int64(len(want)), "")

		a.Runf("links create b --source %s --topics orders --groups billing", b.address)
		a.Runf("mirrors reverse orders --link b --save %s --execute", surplus)
		if saved, err := os.ReadFile(filepath.Join(a.Shell().Dir, surplus)); strings.Count(string(saved), "\n") != 3 {
			t.Errorf("the saved records are %q (%v), want three", saved, err)
		}
		a.awaitCommitted("only-at-a", "orders", int64(len(want)-2))
		a.Run("mirrors promote orders --execute")
		a.awaitCommitted("billing", "orders", int64(len(want)))
		writeWith(t, a.NewClient(), "orders", 0, after)
		want = append(want, after)
		a.wantValues("orders", want...)

		b.Run("mirrors reverse orders --link a --execute")
		b.awaitCopy(a, "orders")
		b.wantValues("orders", want...)
		a.awaitRounds("b")
		if grown := a.awaitState("orders", mirror.Promoted).SourceGrewBy; grown != 0 {
			t.Errorf("the source has grown by %d, want nothing counted for a source that mirrors this cluster", grown)
		}
	}
}

func TestAReversalSavesExactlyTheCommittedRecordsThatWereLost(t *testing.T) {
	slots.Parallel(t)
	a := startOne(t, nil)
	b := startOne(t, nil)
	a.CreateTopic("orders", 1, -1, "deletion.protection.enable=true")
	late := beginTransaction(t, a, "late")
	failing := beginTransaction(t, a, "failing")
	open := beginTransaction(t, a, "open")
	writeWith(t, late, "orders", 0, "copied")
	must(t, late.EndTransaction(wait.Context(t), kgo.TryCommit))
	must(t, late.BeginTransaction())
	writeWith(t, late, "orders", 0, "lost-1")
	writeWith(t, failing, "orders", 0, "aborted")
	a.write("orders", 0, "plain")
	b.Runf("links create a --source %s --topics orders", a.address)
	b.awaitCopy(a, "orders")
	b.Run("mirrors failover orders --execute")
	writeWith(t, open, "orders", 0, "unfinished")
	writeWith(t, late, "orders", 0, "lost-2")
	must(t, late.EndTransaction(wait.Context(t), kgo.TryCommit))
	must(t, failing.EndTransaction(wait.Context(t), kgo.TryAbort))
	a.write("orders", 0, "lost-3")

	a.Runf("links create b --source %s --topics orders", b.address)
	must(t, os.WriteFile(filepath.Join(a.Shell().Dir, "earlier"), nil, 0o600))
	for flags, want := range map[string]string{"--discard": "must be saved", "--save earlier": "earlier exists"} {
		if out := a.Shell().Run("chancery mirrors reverse orders --link b --execute " + flags); !strings.Contains(out, want) || strings.Contains(out, "fenced") {
			t.Errorf("%s: got %s, want %q before anything is fenced", flags, out, want)
		}
	}
	a.Run("mirrors reverse orders --link b --save surplus --execute")
	if got := a.Shell().Run(`grep -o '"value":"[^"]*"' surplus | cut -d'"' -f4 | xargs`); got != "lost-1 lost-2 lost-3\n" {
		t.Errorf("the file has %q, want the three lost records", got)
	}
	a.awaitCopy(b, "orders")
	a.wantValues("orders", "copied", "plain")
}

func TestAChainOfThreeClusters(t *testing.T) {
	slots.Parallel(t)
	a := startOne(t, nil)
	b := startOne(t, nil)
	c := startOne(t, nil)
	a.CreateTopic("orders", 1, -1)
	a.write("orders", 0, "a1", "a2")
	a.commitOffset("billing", "orders", 1, "kept")
	b.Runf("links create up --source %s --topics orders", a.address)
	c.Runf("links create up --source %s --topics orders", b.address)
	c.awaitCommitted("billing", "orders", 1)

	c.refuses("mirrors promote orders --execute", "the source is itself a mirror")
	b.Run("mirrors promote orders --execute")
	b.write("orders", 0, "b")
	b.commitOffset("billing", "orders", 3, "kept")
	c.Run("mirrors promote orders --execute")
	c.write("orders", 0, "c")
	c.wantValues("orders", "a1", "a2", "b", "c")
	if got := c.Committed("billing", "orders"); got.At != 3 || got.Metadata != "kept" {
		t.Errorf("the group is at %+v, want 3", got)
	}

	// The first cluster closes the circle.
	a.Runf("links create around --source %s --topics orders", c.address)
	a.Run("mirrors reverse orders --link around --execute")
	a.awaitCopy(c, "orders")
	a.Run("mirrors promote orders --execute")
	writeWith(t, a.NewClient(), "orders", 0, "a3")
	a.wantValues("orders", "a1", "a2", "b", "c", "a3")
}
