package mirrors

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// withTiering has a remote tier in a directory, and quick cleaning.
func withTiering(t *testing.T) map[string]string {
	return map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": t.TempDir(),
		"remote.log.manager.task.interval.ms": "200", "rlmm.config.remote.log.metadata.topic.num.partitions": "2",
		"rlmm.config.remote.log.metadata.topic.min.isr": "1", "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
		"log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0", "log.cleaner.backoff.ms": "100",
	}
}

// readUpTo returns a line for each record and marker of partition 0 that a consumer gets below an offset.
func (c *linkSide) readUpTo(topic string, end int64, level kgo.IsolationLevel) (lines []string) {
	c.t.Helper()
	consumer := c.NewClient(kgo.FetchIsolationLevel(level), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer consumer.Close()
	for ctx, next := wait.Context(c.t), int64(0); next < end; {
		fetches := consumer.PollFetches(ctx)
		must(c.t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			next = r.Offset + 1
			lines = append(lines, fmt.Sprintf("%d epoch %d at %d producer %d/%d %v %q=%.20q of %d bytes", r.Offset, r.LeaderEpoch, r.Timestamp.UnixMilli(),
				r.ProducerID, r.ProducerEpoch, r.Attrs, r.Key, r.Value, len(r.Value)))
		})
	}
	return lines
}

// wantSameRecords compares partition 0 under both isolation levels, and returns how many records each gives.
func (c *linkSide) wantSameRecords(source *linkSide, topic string) (uncommitted, committed int) {
	c.t.Helper()
	count := func(level kgo.IsolationLevel, ends func(*linkSide) ([]int64, error)) int {
		end, err := ends(source)
		must(c.t, err)
		if got, err := ends(c); err != nil || !slices.Equal(got, end) {
			c.t.Fatalf("%s is readable up to %v (%v), want %v", topic, got, err, end)
		}
		want := source.readUpTo(topic, end[0], level)
		got := c.readUpTo(topic, end[0], level)
		if !slices.Equal(got, want) {
			c.t.Errorf("%s has\n%s\nwant\n%s", topic, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		return len(want)
	}
	return count(kgo.ReadUncommitted(), func(c *linkSide) ([]int64, error) { return c.EndOffsets(topic) }),
		count(kgo.ReadCommitted(), func(c *linkSide) ([]int64, error) {
			return c.StableOffsets(topic)
		})
}

// check verifies partition 0.
func (c *linkSide) check(topic string) (total report.Check) {
	c.t.Helper()
	for total.EndOffset = -1; total.Offset != total.EndOffset && total.Difference == ""; {
		result, err := report.MirrorChecks.Get(wait.Context(c.t), c.Client, report.ComparisonQuery{Topics: []string{topic}, Positions: []report.Position{total.Position}})
		if err != nil || len(result.Rows) != 1 || result.Rows[0].Error != "" {
			c.t.Fatalf("the check of %s: %+v, %v", topic, result, err)
		}
		row := result.Rows[0]
		row.Batches += total.Batches
		row.Bytes += total.Bytes
		row.Uncompared += total.Uncompared
		total = row
	}
	return total
}

// writeLarge writes about n MiB that no codec shrinks, with a few keys.
func (c *linkSide) writeLarge(topic string, n int) {
	c.t.Helper()
	random := rand.NewChaCha8([32]byte{})
	for i := range 4 * n {
		value := make([]byte, 256<<10)
		random.Read(value)
		must(c.t, c.Client.ProduceSync(wait.Context(c.t), &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(i % 2)), Value: value}).FirstErr())
	}
}

func (c *linkSide) awaitCompaction(topic string) {
	c.t.Helper()
	wait.For(c.t, "the compaction of "+topic, func() bool {
		ends, err := c.EndOffsets(topic)
		return err == nil && int64(len(c.readUpTo(topic, ends[0], kgo.ReadUncommitted()))) < ends[0]
	})
}

var compacted = []string{"cleanup.policy=compact", "segment.bytes=1048576", "min.cleanable.dirty.ratio=0.01"}

func TestCopiesEveryKindOfLogInCI(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, withTiering(t))
	here := startProcesses(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Tiering: 1, Mirroring: 2, Properties: withTiering(t)})

	source.CreateTopic("codecs", 6, -1)
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		producer := source.NewClient(kgo.ProducerBatchCompression(codec))
		for partition := range int32(6) {
			writeWith(t, producer, "codecs", partition, strings.Repeat("a", 500), strings.Repeat("b", 500))
		}
	}
	source.CreateTopic("transactions", 1, -1)
	producer := source.NewClient(kgo.TransactionalID("t"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		must(t, producer.BeginTransaction())
		writeWith(t, producer, "transactions", 0, "one", "two")
		must(t, producer.EndTransaction(wait.Context(t), end))
	}
	must(t, producer.BeginTransaction())
	writeWith(t, producer, "transactions", 0, "open")
	source.CreateTopic("compacted", 1, -1, compacted...)
	source.writeLarge("compacted", 1) // One segment is closed, and what is left of it does not fill one.
	source.CreateTopic("tiered", 1, -1, "remote.storage.enable=true", "local.retention.ms=1", "segment.bytes=1048576")
	source.writeLarge("tiered", 3)
	source.CreateTopic("trimmed", 1, -1)
	source.write("trimmed", 0, "a", "b", "c", "d")
	source.DeleteRecords("trimmed", 2)
	source.awaitCompaction("compacted")
	source.AwaitTiered("tiered")

	here.Runf("links create old --source %s --topics 'codecs|transactions|compacted|trimmed' -r 2", source.address)
	here.Runf("links create archive --source %s --topics tiered -r 2 -c remote.storage.enable=true -c local.retention.ms=1 -c segment.bytes=1048576", source.address)
	topics := []string{"codecs", "transactions", "compacted", "tiered", "trimmed"}
	here.awaitCopy(source, topics...)
	here.AwaitTiered("tiered")
	here.AwaitStart("trimmed", 2)
	for _, topic := range topics {
		uncommitted, committed := here.wantSameRecords(source, topic)
		if topic == "transactions" && (uncommitted != 10 || committed != 7) {
			t.Errorf("the isolation levels give %d and %d records and markers, want 10 and 7", uncommitted, committed)
		}
		if got := here.check(topic); got.Batches == 0 || got.Difference != "" || topic != "compacted" && got.Uncompared != 0 {
			t.Errorf("the check of %s: got %+v, want equal batches", topic, got)
		}
	}
	here.Runf("mirrors verify %s", strings.Join(topics, " "))

	// The instance that is left takes over, and the open transaction ends here when it does at the source.
	for _, p := range here.playground.Processes() {
		if p.Service == "mirroring" {
			here.playground.Stop(p.Name)
			break
		}
	}
	must(t, producer.EndTransaction(wait.Context(t), kgo.TryAbort))
	source.write("transactions", 0, "after")
	for partition := range int32(6) {
		source.write("codecs", partition, "more")
	}
	wait.For(t, "the source's marker", func() bool {
		ends, err := source.StableOffsets("transactions")
		return err == nil && ends[0] == 12
	})
	here.awaitCopy(source, topics...)
	here.wantSameRecords(source, "transactions")
	here.awaitMirror("codecs", "to have no lag", func(m report.Mirror) bool {
		return !slices.ContainsFunc(m.Copies, func(c report.Copy) bool { return c.EndOffset != 11 || c.SourceEnd != 11 || c.LagMs != 0 })
	})
}

func (c *linkSide) awaitStop(topic string, reason mirror.Reason, detail string) {
	c.t.Helper()
	stop := c.awaitMirror(topic, "to stop", func(m report.Mirror) bool { return m.Copies[0].Stop != nil }).Copies[0].Stop
	if stop.Reason != reason || !strings.Contains(stop.Detail, detail) {
		c.t.Fatalf("%s has stopped with %+v, want %s and %q", topic, stop, reason, detail)
	}
}

func TestSourceOutrunsTheMirror(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, map[string]string{"log.cleaner.backoff.ms": "100"})
	here := startOne(t, nil)
	topics := []string{"follows", "archive", "overtaken", "compacted", "recreated"}
	for _, topic := range topics {
		if topic == "compacted" {
			source.CreateTopic(topic, 1, -1, append(compacted, "delete.retention.ms=1")...)
		} else {
			source.CreateTopic(topic, 1, -1)
		}
		source.write(topic, 0, "a", "b", "c")
	}
	here.Runf("links create old --source %s --topics '.*'", source.address)
	here.awaitCopy(source, topics...)
	_, err := here.AdminClient.AlterTopicConfigs(wait.Context(t), []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, "archive", "overtaken")
	must(t, err)
	here.Run("mirrors pause overtaken compacted recreated")

	source.DeleteRecords("archive", 2)
	source.DeleteRecords("follows", 2)
	source.write("overtaken", 0, "d", "e")
	source.write("overtaken", 0, "f")
	source.DeleteRecords("overtaken", 5)
	source.writeLarge("compacted", 1)
	_, err = source.AdminClient.DeleteTopic(wait.Context(t), "recreated")
	must(t, err)
	source.CreateTopic("recreated", 1, -1)
	writeWith(t, source.NewClient(), "recreated", 0, "v", "w", "x", "y", "z")
	source.awaitCompaction("compacted")
	here.awaitMirror("overtaken", "to show its lag while paused", func(m report.Mirror) bool { return m.Copies[0].LagRecords() == 3 })
	here.Run("mirrors resume overtaken compacted recreated")

	here.awaitStop("overtaken", mirror.Overtaken, "the offsets 3 to 4")
	here.Run("mirrors list compacted --wait") // No key was deleted meanwhile.
	here.awaitMirror("recreated", "to stop", func(m report.Mirror) bool { return m.Copies[0].Stop != nil })
	here.AwaitStart("follows", 2)
	source.write("archive", 0, "d")
	here.awaitCopy(source, "archive")
	for topic, want := range map[string]int{"archive": 4, "overtaken": 3, "recreated": 3} {
		ends, err := here.EndOffsets(topic)
		must(t, err)
		if ends[0] != int64(want) || len(here.readUpTo(topic, ends[0], kgo.ReadUncommitted())) != want {
			t.Errorf("%s ends at %v, want all of its %d records", topic, ends, want)
		}
	}

	here.Run("mirrors resync overtaken --discard --execute")
	here.awaitCopy(source, "overtaken", "compacted")
	if got := here.readUpTo("overtaken", 6, kgo.ReadUncommitted()); len(got) != 4 || !strings.HasPrefix(got[3], "5 ") {
		t.Errorf("after the resync: got %q, want the offsets 0 to 2 and 5", got)
	}
	if got := here.check("overtaken"); got.Difference != "" || got.Uncompared != 5 || got.Batches != 1 {
		t.Errorf("the check after the resync: got %+v, want 5 offsets that were not compared", got)
	}
}

func TestSourceElectsAnUncleanLeader(t *testing.T) {
	slots.Parallel(t)
	source := startProcesses(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Properties: map[string]string{
		"default.replication.factor": "2", "min.insync.replicas": "1", "unclean.leader.election.enable": "true",
	}})
	here := startOne(t, nil)
	chained := startOne(t, nil)
	var nodes []string
	for _, p := range source.playground.Processes() {
		if p.Service == "storaged" {
			nodes = append(nodes, p.Name)
		}
	}
	topics := []string{"asks", "cuts"}
	write := func(values ...string) {
		for _, topic := range topics {
			writeWith(t, source.NewClient(), topic, 0, values...)
		}
	}
	source.CreateTopic("asks", 1, -1)
	source.CreateTopic("cuts", 1, -1)
	write("a", "b")
	here.Runf("links create asks --source %s --topics asks -c unclean.leader.election.enable=false", source.address)
	here.Runf("links create cuts --source %s --topics cuts -c unclean.leader.election.enable=true", source.address)
	chained.Runf("links create next --source %s --topics cuts -c unclean.leader.election.enable=true", here.address)
	source.playground.Stop(nodes[0])
	write("lost", "too")
	here.awaitCopy(source, topics...)
	chained.awaitCopy(source, "cuts")
	source.playground.Stop(nodes[1])
	source.playground.Start(nodes[0])
	write("c", "d", "e")

	here.awaitStop("asks", mirror.Diverged, "from offset 2 on")
	if got := here.check("asks"); got.Offset != 2 || got.Difference == "" {
		t.Errorf("the check of the stopped topic: got %+v, want a difference at offset 2", got)
	}
	compared, err := report.MirrorComparisons.Get(wait.Context(t), here.Client, report.ComparisonQuery{Topics: []string{"asks"}})
	if err != nil || len(compared.Rows) != 1 || compared.Rows[0].CommonOffset != 2 || compared.Rows[0].EndOffset != 4 || compared.Rows[0].Unrelated != "" {
		t.Errorf("the comparison: got %+v, %v; want 2 of 4 offsets in common", compared, err)
	}
	here.Run("mirrors resync asks --discard --execute")
	here.awaitCopy(source, topics...)
	chained.awaitCopy(source, "cuts")
	here.wantSameRecords(source, "asks")
	here.wantSameRecords(source, "cuts")
	chained.wantSameRecords(source, "cuts")
}

var exitStatus = regexp.MustCompile(`\[(exit status|signal:) [^\n]*\]\n$`)

// refuses runs a command that must fail with a text.
func (c *linkSide) refuses(line, want string) {
	c.t.Helper()
	if out := c.Shell().Run("chancery " + line); !exitStatus.MatchString(out) || !strings.Contains(out, want) {
		c.t.Errorf("%s: got\n%s\nwant a failure with %q", line, out, want)
	}
}

func TestRepairsLeaveAWritableOrLastCopyAlone(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	here := startOne(t, nil)
	for _, topic := range []string{"orders", "deleted"} {
		source.CreateTopic(topic, 1, -1)
		source.write(topic, 0, "a")
	}
	here.Runf("links create old --source %s --topics '.*'", source.address)
	here.awaitCopy(source, "orders", "deleted")

	source.Runf("links create back --source %s --topics orders", here.address)
	source.refuses("mirrors reverse orders --link back --discard --execute", "fail it over first")
	source.write("orders", 0, "b")
	here.awaitCopy(source, "orders")

	_, err := source.AdminClient.DeleteTopic(wait.Context(t), "deleted")
	must(t, err)
	here.awaitStop("deleted", mirror.Deleted, "")
	here.refuses("mirrors resync deleted --discard --execute", "fail over to keep it")
	here.refuses("mirrors resync deleted --recreate --discard --execute", "fail over to keep it")
	if got := here.readUpTo("deleted", 1, kgo.ReadUncommitted()); len(got) != 1 {
		t.Errorf("the last copy has %q", got)
	}
}

func TestMirrorIsBilledAndWaitsAtTheTenantsLimit(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	here := startOne(t, nil)
	source.CreateTopic("orders", 1, -1)
	source.writeLarge("orders", 2)
	here.Run("tenants create acme max.local.bytes=1048576")
	here.Runf("links create in --source %s --topics orders --tenant acme", source.address)
	topic := here.prefixOf("acme") + "orders"
	wait.For(t, "the tenant's limit", func() bool {
		source.write("orders", 0, "more")
		rows, err := report.Mirrors.Get(wait.Context(t), here.Client, report.MirrorsQuery{Topics: []string{topic}})
		return err == nil && len(rows.Rows) == 1 && strings.Contains(rows.Rows[0].Copies[0].Error, "max.local.bytes")
	})
	here.Run("tenants alter acme max.local.bytes=104857600")
	ends, err := source.EndOffsets("orders")
	must(t, err)
	here.awaitMirror(topic, "to catch up", func(m report.Mirror) bool { return m.Copies[0].EndOffset == ends[0] })
	copied := here.check(topic).Bytes
	wait.Until(t, "the bill", func() error {
		bill, err := report.Bill.Get(wait.Context(t), here.Client, report.BillQuery{TenantName: "acme"})
		var in int64
		for _, line := range bill.Rows {
			in += line.BytesIn
		}
		if err != nil || in != copied {
			return fmt.Errorf("got %d bytes in (%w), want %d", in, err, copied)
		}
		return nil
	})
}
