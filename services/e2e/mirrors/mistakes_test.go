package mirrors

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit/slots"
)

func (c *linkSide) wantSaved(file string, want int) {
	c.t.Helper()
	if saved, err := os.ReadFile(filepath.Join(c.Shell().Dir, file)); strings.Count(string(saved), "\n") != want {
		c.t.Errorf("the saved records are %q (%v), want %d", saved, err, want)
	}
}

func TestResyncSavesWhatTheSourcesStartRemoves(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	here := startOne(t, nil)
	source.CreateTopic("orders", 1, -1)
	source.write("orders", 0, "a", "b", "c")
	here.Runf("links create old --source %s --topics orders -c deletion.protection.enable=true", source.address)
	here.awaitCopy(source, "orders")
	here.Run("mirrors pause orders")
	source.write("orders", 0, "d", "e")
	source.write("orders", 0, "f")
	source.DeleteRecords("orders", 5)
	here.Run("mirrors resume orders")
	here.awaitStop("orders", mirror.Overtaken, "the offsets 3 to 4")
	here.Run("configs set topic orders deletion.protection.enable=false")
	here.Run("mirrors resync orders --discard")
	here.refuses("mirrors resync orders --save missing/dropped --execute", "missing/dropped")
	here.Run("mirrors resync orders --save dropped --execute")
	here.AwaitStart("orders", 5)
	here.wantSaved("dropped", 3)
}

func TestALinkFromTheEndMissesNothingOfLaterTopics(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	here := startOne(t, nil)
	source.CreateTopic("early", 1, -1)
	source.write("early", 0, "old")
	here.Runf("links create old --source %s --topics early --from end", source.address)
	here.awaitCopy(source, "early")
	source.write("early", 0, "new")
	source.CreateTopic("late", 1, -1)
	source.write("late", 0, "first")
	here.Run("links alter old --topics early --topics late") // as if the link found the topic only now
	here.awaitCopy(source, "early", "late")
	here.wantValues("late", "first")

	here.Run("mirrors resync early --recreate --discard --execute")
	here.awaitMirror("early", "to be mirrored again", func(m report.Mirror) bool { return m.TopicID != m.SourceID })
	here.awaitCopy(source, "early")
	here.wantValues("early", "new")
}

func TestALinkIsNotPromotedInPart(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	here := startOne(t, map[string]string{"mirroring.sync.interval.ms": "3600000"})
	for _, topic := range []string{"orders", "taken", "excluded"} {
		source.CreateTopic(topic, 1, -1)
	}
	here.CreateTopic("taken", 1, -1)
	here.Runf("links create old --source %s --topics '.*'", source.address)
	here.awaitCopy(source, "orders", "excluded")
	for _, command := range []string{"list --wait", "verify", "promote --execute"} {
		here.refuses("mirrors "+command+" --link old", `"taken"`)
	}
	for _, command := range []string{"list", "failover"} {
		wantOutput(t, here.Runf("mirrors %s --link old", command), `^warning: .*"taken"`)
	}
	here.Run("links alter old --exclude-topics 'excluded|taken'")
	here.refuses("mirrors resync excluded --recreate --discard --execute", "no longer selects")
	here.Run("mirrors list --link old --wait")

	// No round is due that would find these.
	source.Run("topics add-partitions orders --total 2")
	wantOutput(t, here.Run("mirrors list --link old --wait"), `^orders +old +mirroring +2 `)
	here.Run("mirrors promote --link old --hold --execute")
	source.CreateTopic("late", 1, -1)
	source.write("late", 0, "a")
	wantOutput(t, here.Run("mirrors promote --link old --execute"), `^late +old +promoted `)
	here.wantValues("late", "a")
}

func TestReversalWithPartitionsThatWereAddedOnBothSides(t *testing.T) {
	slots.Parallel(t)
	a := startOne(t, nil)
	b := startOne(t, nil)
	a.CreateTopic("orders", 1, -1)
	a.write("orders", 0, "first")
	b.Runf("links create a --source %s --topics orders", a.address)
	b.awaitCopy(a, "orders")
	b.Run("mirrors failover orders --execute")
	a.Run("topics add-partitions orders --total 2")
	a.Run("produce orders:1 surplus")
	a.Runf("links create b --source %s --topics orders", b.address)
	a.refuses("mirrors reverse orders --link b", "add partitions there")
	b.Run("topics add-partitions orders --total 3")
	b.Run("produce orders:1 x y")
	a.Run("mirrors reverse orders --link b --save surplus --execute")
	a.wantSaved("surplus", 1)
	a.awaitCopy(b, "orders")
	a.Run("mirrors verify orders")
}

func TestGroupsAreMovedBackToACutThoughTheInstanceDies(t *testing.T) {
	slots.Parallel(t)
	a := startProcesses(t, small)
	b := startOne(t, nil)
	a.CreateTopic("orders", 1, -1)
	a.write("orders", 0, "first")
	b.Runf("links create a --source %s --topics orders", a.address)
	b.awaitCopy(a, "orders")
	b.Run("mirrors failover orders --execute")
	a.write("orders", 0, "surplus", "surplus")
	a.commitOffset("only-at-a", "orders", 3, "")
	b.write("orders", 0, "x", "y", "z")
	a.Runf("links create b --source %s --topics orders", b.address)

	a.playground.Stop("coordinator-1")
	a.Run("mirrors reverse orders --link b --discard --execute")
	a.awaitMirror("orders", "to be cut", func(m report.Mirror) bool { return m.Copies[0].EndOffset == 1 || m.Copies[0].EndOffset == 4 })
	a.awaitRounds("b")
	a.playground.Stop("mirroring-1")
	a.playground.Start("coordinator-1")
	a.playground.Start("mirroring-1")
	a.awaitCopy(b, "orders")
	if got := a.Committed("only-at-a", "orders").At; got != 1 {
		t.Errorf("the group is at %d, want it moved back to the cut, 1", got)
	}
}

func TestALinkFromATimeAgoCanBeCreatedTwice(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	here := startOne(t, nil)
	source.CreateTopic("orders", 1, -1)
	here.Runf("links create old --source %s --topics orders --from -1h", source.address)
	wantOutput(t, here.Runf("links create old --source %s --topics orders --from -1h", source.address), "keeps its start")
	here.refuses("mirrors list --link odl --wait", `no link "odl"`)
}

func TestADryRunNamesTheLimitsOfATenant(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	here := startOne(t, nil)
	source.CreateTopic("orders", 1, -1)
	source.write("orders", 0, "a")
	source.commitOffset("first", "orders", 1, "")
	source.commitOffset("second", "orders", 1, "")
	here.Run("tenants create acme max.groups=1 max.local.bytes=10")
	out := here.Runf("links create old --source %s --topics orders --tenant acme --dry-run", source.address)
	if !strings.Contains(out, "within max.groups") || !strings.Contains(out, "within max.local.bytes") {
		t.Errorf("got\n%swant both limits named", out)
	}
}
