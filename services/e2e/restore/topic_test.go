package restore

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestTopicComesBackInCI(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, _, process := b.single()
	s.create("orders", 2, tiered...)
	s.write("orders", "a=1", "b=2")
	s.awaitRemote("orders")
	s.run("configs", "set", "topic", "orders", "local.retention.ms=3600000", "segment.ms=3600000", "retention.ms=86400000")
	s.write("orders", "c=3")
	open := s.NewClient(kgo.TransactionalID("open"))
	testkit.Must(t, open.BeginTransaction())
	testkit.Must(t, open.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: []byte("never")}).FirstErr())
	s.Commit("readers", "orders", 2)
	beforeTrim := s.awaitPoint()
	all := []string{"0:a=1", "1:b=2", "2:c=3"}

	s.run("topics", "trim", "orders:0", "--before", "3", "--execute")
	s.awaitPoint()
	s.refuses([]string{"topics", "restore", "orders", "--at", beforeTrim}, "--as")
	if out := s.run("topics", "restore", "orders", "--at", beforeTrim, "--as", "untrimmed"); !regexp.MustCompile(`0 +0 +4\n`).MatchString(out) {
		t.Errorf("the preview says %s, want the offsets 0 to 4", out)
	}
	s.refuses([]string{"topics", "describe", "untrimmed"}, "untrimmed")
	s.run("topics", "restore", "orders", "--at", beforeTrim, "--as", "untrimmed", "--execute", "--no-wait")
	process.Stop()
	process.Start()
	s.run("topics", "restore", "orders", "--at", beforeTrim, "--as", "untrimmed", "--execute")
	s.has("untrimmed", all...)
	s.refuses([]string{"topics", "restore", "orders", "--at", s.awaitPoint(), "--as", "untrimmed", "--execute"}, "Leave --at out")
	if out := s.run("topics", "restore", "orders", "--as", "untrimmed", "--execute", "-c", "retention.ms=-1"); !strings.Contains(out, "not even configs") {
		t.Errorf("got %s, want to hear that the config is not applied", out)
	}
	if got := s.position("readers", "untrimmed", 0); got != 2 {
		t.Errorf("the group is at offset %d, want 2", got)
	}

	// A client creates the deleted topic again, as clients do.
	s.write("untrimmed", "d=4")
	s.awaitPoint()
	s.run("topics", "delete", "untrimmed")
	s.create("untrimmed", 1)
	s.awaitPoint()
	if out := s.run("recovery", "list", "untrimmed"); !strings.Contains(out, "deleted") || !strings.Contains(out, "exists") {
		t.Errorf("got %s, want the deleted topic and the new one", out)
	}
	if out := s.run("topics", "restore", "untrimmed", "--as", "back", "--execute"); strings.Contains(out, "warning: the oldest") {
		t.Errorf("got %s, want no warning, since nothing expires", out)
	}
	s.has("back", append(all, "5:d=4")...)
	s.awaitPoint()
	s.run("topics", "delete", "back")
	s.run("topics", "restore", "back", "--execute", "-c", "retention.ms=2d")
	if got := s.TopicConfig("back", "retention.ms"); got != "172800000" {
		t.Errorf("got retention.ms=%s, want two days in milliseconds", got)
	}
	s.run("topics", "restore", "back", "--execute")
	s.has("back", append(all, "5:d=4")...)
	s.refuses([]string{"topics", "restore", "never-was"}, "has no topic never-was")
	s.refuses([]string{"topics", "restore", "orders", "--at", "-2h", "--as", "x"}, "is as old as", "the oldest was cut at")
	s.refuses([]string{"topics", "restore", "orders", "--at", "2h"}, "expected a time")
	if out := s.run("mirrors", "list"); strings.Contains(out, "back") {
		t.Errorf("a restored topic is listed as a mirror: %s", out)
	}
}

func TestTenantsRestoreAndPurgeOnlyTheirOwnOnAnyStore(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	operator, _, p := b.replicated(testkit.PlaygroundOptions{Zones: 3, Coordinators: 1, Tiering: 2})
	sites, prefixes := operator.tenants(p, "north", "south")
	north := sites[0]
	south := sites[1]
	for _, s := range sites {
		s.create("keep", 1)
		s.write("keep", "k=stays")
	}
	north.create("patients", 1, tiered...)
	north.write("patients", "name=remote-secret")
	north.awaitRemote("patients")
	north.create("notes", 1)
	north.write("notes", "name=packed-secret")
	south.create("scans", 1, "max.message.bytes=1000000")
	south.write("scans", slices.Repeat([]string{"name=large-secret" + strings.Repeat("x", 900_000)}, 30)...)
	at := operator.awaitPoint()
	operator.awaitPoint()
	if len(b.holding("remote-secret")) == 0 || len(b.holding("packed-secret")) == 0 || len(b.objects("/packs/topics/")) == 0 {
		t.Fatal("the bucket lacks a segment, a shared pack or a topic's own object")
	}

	north.run("topics", "delete", "patients")
	south.refuses([]string{"topics", "restore", "patients"}, "has no topic patients")
	south.refuses([]string{"topics", "restore", prefixes[0] + "patients", "--as", "stolen", "--execute"}, "has no topic")
	south.refuses([]string{"recovery", "purge", "patients", "--execute"}, "no deleted topic")
	south.refuses([]string{"recovery", "purge", prefixes[0], "--execute"}, "no deleted topic")
	south.refuses([]string{"recovery", "status"}, "operator")
	if out := south.run("recovery", "list"); strings.Contains(out, "patients") || !strings.Contains(out, "scans") {
		t.Errorf("the other tenant sees %s", out)
	}
	north.run("topics", "restore", "patients", "--execute")
	north.has("patients", "0:name=remote-secret")
	operator.run("tenants", "alter", "south", "max.local.bytes=150000000") // The topic has 81 MB in its three replicas.
	wait.For(t, "the preview to find no room", func() bool {
		out, err := south.try("topics", "restore", "scans", "--as", "copy")
		return err != nil && strings.Contains(out, "left of max.local.bytes=150000000")
	})
	south.run("topics", "restore", "scans", "--as", "copy", "-c", "retention.bytes=1MiB")
	south.run("topics", "restore", "scans", "--as", "copy", "--force")
	operator.run("tenants", "alter", "south", "max.local.bytes=1000000000")
	south.run("topics", "restore", "scans", "--as", "copy", "--execute")
	if got := len(south.read("copy")); got != 30 {
		t.Errorf("got %d large records, want 30", got)
	}

	north.Commit("readers", "keep", 1)
	operator.run("tenants", "share", "@north/keep", "--with", "south", "--as", "feed")
	south.Commit("guests", "feed", 1)
	out := operator.run("topics", "restore", prefixes[0]+"keep", "--at", operator.awaitPoint(), "--as", prefixes[1]+"given", "--execute")
	if !strings.Contains(out, "no group has got its offsets back") {
		t.Errorf("got %s, want to hear that the groups stay with their tenant", out)
	}
	if !strings.Contains(out, "shared with south") || !strings.Contains(out, `guests" has not got its offsets back, which were 1 in partition 0`) {
		t.Errorf("got %s, want the reader and its group's offset", out)
	}
	if !strings.Contains(out, "by repeating this restore") {
		t.Errorf("got %s, want to hear where the offsets can be found", out)
	}

	north.run("topics", "delete", "patients", "notes", "--purge")
	operator.run("tenants", "delete", "south", "--delete-topics", "--purge")
	if keys := b.holding("-secret"); len(keys) > 0 {
		t.Errorf("after the purges %q have their records", keys)
	}
	north.refuses([]string{"topics", "restore", "notes", "--at", at}, "has no topic notes")
	killAll(p)
	restored, _, _ := b.single("recovery.restore.nodes=1", "recovery.restore.at="+at)
	restored.has(prefixes[0]+"keep", "0:k=stays")
	if out := restored.run("topics", "list") + restored.run("tenants", "list"); regexp.MustCompile("patients|notes|south|" + prefixes[1]).MatchString(out) {
		t.Errorf("a point from before the purges brings back %s", out)
	}
}

func TestAStuckRestoreIsReported(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, _, _ := b.single("recovery.points.retention.ms=10000")
	s.create("orders", 1)
	s.write("orders", "a=first")
	at := s.awaitPoint()
	pack := b.holding("first")[0]
	b.write(pack, bytes.ReplaceAll(b.read(pack), []byte("first"), []byte("frost")))
	s.run("topics", "restore", "orders", "--at", at, "--as", "stuck", "--execute", "--no-wait")
	s.run("topics", "delete", "orders") // From now on only the restore needs the pack.
	named := func() bool {
		out, _ := s.try("diagnose")
		return strings.Contains(out, "topic stuck is still being restored")
	}
	wait.For(t, "diagnose to name the restore", named)
	if len(b.holding("frost")) == 0 {
		t.Error("the pack has expired while a restore needs it")
	}
	s.run("topics", "delete", "stuck")
	wait.For(t, "the expired pack to go", func() bool { return !named() && len(b.holding("frost")) == 0 })
}

func TestAPurgeFindsTheSegmentsFromAfterARestoredPoint(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	old, _, process := b.single()
	old.create("patients", 1, tiered...)
	at := old.awaitPoint()
	old.write("patients", "name=late-secret")
	old.awaitRemote("patients")
	process.Stop()
	s, _, _ := b.single("recovery.restore.nodes=1", "recovery.restore.at="+at)
	s.run("recovery", "confirm", "--force", "--execute")
	s.run("topics", "delete", "patients", "--purge")
	if keys := b.holding("late-secret"); len(keys) > 0 {
		t.Errorf("after the purge %q have its records", keys)
	}
}

func TestAPurgeBeforeARestoredPointSparesALaterTopicOfTheName(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	old, _, process := b.single()
	old.create("orders", 1)
	old.awaitPoint()
	old.run("topics", "delete", "orders", "--purge")
	at := old.awaitPoint()
	old.create("orders", 1)
	old.write("orders", "a=1")
	old.awaitPoint()
	process.Stop()
	s, _, _ := b.single("recovery.restore.nodes=1", "recovery.restore.at="+at)
	s.run("recovery", "confirm", "--force", "--execute")
	s.run("topics", "restore", "orders", "--execute")
	s.has("orders", "0:a=1")
}

func TestARestoreWaitsForTheWriterAfterARestart(t *testing.T) {
	slots.Parallel(t)
	s, d, process := newBucket(t).single()
	s.create("orders", 1)
	s.write("orders", "a=1")
	s.awaitPoint()
	process.Stop()
	d.slowLists.Store(true)
	process.Start()
	s.run("topics", "restore", "orders", "--as", "copy", "--execute")
	s.has("copy", "0:a=1")
}

func TestPointsGoOnDuringAPurge(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, d, process := b.single()
	s.create("patients", 1)
	s.write("patients", "name=secret")
	s.awaitPoint()
	s.run("topics", "delete", "patients")
	d.stuckPacks.Store(true)
	_, err := recovery.Request(recovery.Purge, "patients").RequestWith(t.Context(), s.Client.SeedBrokers()[0]) // The command would wait.
	testkit.Must(t, err)
	wait.For(t, "the purge to read a pack", func() bool { return d.count(`^get .*/packs/`) > 0 })
	s.awaitPoint()
	s.awaitPoint()
	if out := s.run("recovery", "list"); !strings.Contains(out, "purging") {
		t.Errorf("got %s, want the topic that is being purged", out)
	}
	process.Stop()
	d.stuckPacks.Store(false)
	process.Start()
	wait.For(t, "the next writer to end the purge", func() bool { return len(b.holding("secret")) == 0 })
}

func TestAnExcludedTopicKeepsItsRemoteSegments(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	old, _, process := b.single()
	old.create("history", 1, append([]string{"recovery.points.exclude=true"}, tiered...)...)
	old.write("history", "a=1", "b=2")
	old.awaitRemote("history")
	old.run("configs", "set", "topic", "history", "segment.ms=3600000", "local.retention.ms=3600000")
	old.write("history", "c=3")
	old.awaitPoint()
	process.Stop()
	s, _, _ := b.single("recovery.restore.nodes=1", b.checked())
	s.run("recovery", "confirm", "--force", "--execute")
	s.run("topics", "restore", "history", "--as", "copy", "--execute")
	for _, topic := range []string{"history", "copy"} {
		s.write(topic, "d=4")
		s.has(topic, "0:a=1", "1:b=2", "3:d=4")
	}
}

func TestPointsThatCannotExpireAreReported(t *testing.T) {
	slots.Parallel(t)
	s, d, _ := newBucket(t).single("recovery.points.interval.ms=200", "recovery.points.retention.ms=3000")
	named := func() bool {
		out, _ := s.try("diagnose")
		return strings.Contains(out, "cannot be deleted")
	}
	d.noDeletes.Store(true)
	wait.For(t, "diagnose to say that deletions fail", named)
	d.noDeletes.Store(false)
	wait.For(t, "the finding to go", func() bool { return !named() })
}
