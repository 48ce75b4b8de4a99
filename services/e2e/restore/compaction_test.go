package restore

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestADeletedKeyLeavesAllDisksAndObjects(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, _, process := b.single("recovery.points.interval.ms=500", "recovery.points.retention.ms=3000")
	// Its record shares a pack with the secrets, and stays.
	s.create("quiet", 1)
	var tables []*testkit.Table
	for _, topic := range []string{"idle", "busy"} {
		table := s.CreateTable(topic, 1, testkit.RemoteCompaction, []string{"delete.retention.ms=500", "local.retention.ms=3600000"})
		s.Must(table.Change())
		tables = append(tables, table)
	}
	idle := tables[0]
	busy := tables[1]
	s.write("quiet", "a=1")
	for _, table := range tables {
		s.Must(table.Commit("secret-key=secret-of-" + table.Topic))
	}
	stopWriting := busy.KeepChanging()
	s.awaitPoint()
	for _, table := range tables {
		s.SetTopicConfig(table.Topic, "local.retention.ms", "300")
	}
	for _, table := range tables {
		table.AwaitRound()
		if keys := b.holding("secret-of-" + table.Topic); !slices.ContainsFunc(keys, func(key string) bool { return strings.HasSuffix(key, ".seg") }) {
			t.Fatalf("%q have the value, want a segment of %s among them", keys, table.Topic)
		}
	}
	stopWriting()
	for _, table := range tables {
		s.Must(table.Commit("secret-key"))
	}
	stopWriting = busy.KeepChanging()

	wait.Until(t, "the key and its values to go", func() error {
		if left := slices.Concat(b.holding("secret-"), testkit.FilesHolding(t, process.Dir(), "secret-")); len(left) > 0 {
			return fmt.Errorf("%q have them; the states are %+v and %+v", left, idle.Compaction(), busy.Compaction())
		}
		return nil
	})
	stopWriting()
	idle.Check()
	busy.Check()
}

// Rounds go on after the point, so the bucket has objects that lack values which the point needs.
func TestATableInTheStoreIsRestored(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	old, _, process := b.single()
	table := old.CreateTable("customers", 1, testkit.RemoteCompaction)
	changeAndCompact := func(table *testkit.Table) {
		for range 3 {
			testkit.Must(t, table.Change())
		}
		table.CheckCompacted()
	}
	changeAndCompact(table)
	old.Must(table.Change())
	at := old.awaitPoint()
	then := table.In(old.Cluster, table.Topic)
	changeAndCompact(table)

	old.run("topics", "restore", table.Topic, "--at", at, "--as", "local", "-c", "remote.storage.enable=false", "--execute")
	then.In(old.Cluster, "local").Check()
	old.run("topics", "restore", table.Topic, "--at", at, "--as", "again", "--execute")
	again := then.In(old.Cluster, "again")
	again.Check()
	changeAndCompact(again)
	if starts, err := old.LocalStartOffsets("local"); err != nil || starts[0] != 0 {
		t.Errorf("the local copy begins on the disk at %v (%v), want 0", starts, err)
	}

	process.Stop()
	s, _, _ := b.single("recovery.restore.nodes=1", "recovery.restore.at="+at)
	restored := then.In(s.Cluster, table.Topic)
	restored.Check()
	s.run("recovery", "confirm", "--force", "--execute")
	changeAndCompact(restored)
}
