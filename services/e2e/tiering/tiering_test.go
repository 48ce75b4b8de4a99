package tiering_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// remoteDir is the store of a process that has nothing else configured.
func remoteDir(a *testkit.All) string { return filepath.Join(a.Dir(), "remote") }

// TestTieredTopicInCI is the life of a tiered topic in one process: segments become remote, leave the disk, are read back byte for
// byte and by time, expire, and are gone with the topic.
func TestTieredTopicInCI(t *testing.T) {
	slots.Parallel(t)
	a := testkit.StartAll(t, testkit.AllOptions{Properties: tiered.Properties()})
	b := []string{a.Bootstrap}
	const topic = "tiered.topic_1"
	tiered.CreateTopic(t, b, topic, 1, 1, nil)
	began := time.Now().UnixMilli()
	tiered.Fill(t, b, topic, 0, 0, 1600)
	middle := time.Now().UnixMilli()
	tiered.Fill(t, b, topic, 0, 1600, 3200)
	tiered.AwaitOffset(t, b, topic, 0, tiered.LatestTiered, 2900)
	tiered.AwaitOffset(t, b, topic, 0, tiered.EarliestLocal, 2900)
	if start := tiered.OffsetAt(t, b, topic, 0, tiered.Earliest); start != 0 {
		t.Fatalf("the log begins at %d", start)
	}
	// Copying goes on between the lookups, and once everything is remote nothing is pending.
	before := tiered.OffsetAt(t, b, topic, 0, tiered.LatestTiered)
	pending := tiered.OffsetAt(t, b, topic, 0, tiered.EarliestPending)
	after := tiered.OffsetAt(t, b, topic, 0, tiered.LatestTiered)
	if done := pending == -1 && after == 3199; !done && (pending <= before || pending > after+1) {
		t.Fatalf("got the first pending offset %d, want %d to %d", pending, before+1, after+1)
	}
	if n := len(tiered.RemoteObjects(t, remoteDir(a))); n < 3 {
		t.Fatalf("got %d objects, want at least 3", n)
	}
	for at, want := range map[int64]int64{0: 0, began: 0, time.Now().UnixMilli() + 1000: -1} {
		if got := tiered.OffsetAt(t, b, topic, 0, at); got != want {
			t.Errorf("offset at %d: %d, want %d", at, got, want)
		}
	}
	// A few of the second half may have been written in the same millisecond as the last of the first.
	if got := tiered.OffsetAt(t, b, topic, 0, middle+1); got < 1600 || got > 2200 {
		t.Errorf("offset at the middle: %d", got)
	}
	tiered.ReadFrom(t, b, topic, 0, 0, 3200)
	tiered.ReadFrom(t, b, topic, 0, 1234, 3200)

	// After a restart everything is as it was.
	a.Stop()
	a.Start()
	tiered.AwaitOffset(t, b, topic, 0, tiered.LatestTiered, 2900)
	if start, local := tiered.OffsetAt(t, b, topic, 0, tiered.Earliest), tiered.OffsetAt(t, b, topic, 0, tiered.EarliestLocal); start != 0 || local < 2900 {
		t.Fatalf("the log begins at %d, locally at %d", start, local)
	}
	tiered.ReadFrom(t, b, topic, 0, 0, 3200)

	// Records are deleted in the remote part, and with them the segments before.
	adm := testkit.AdminOf(t, b)
	var to kadm.Offsets
	to.AddOffset(topic, 0, 1100, -1)
	if _, err := adm.DeleteRecords(t.Context(), to); err != nil {
		t.Fatal(err)
	}
	if start := tiered.OffsetAt(t, b, topic, 0, tiered.Earliest); start != 1100 {
		t.Fatalf("the log begins at %d", start)
	}
	tiered.ReadFrom(t, b, topic, 0, 1100, 3200)
	awaitNoObjects(t, remoteDir(a), "/00000000000000000000.")

	// Retention is over both tiers.
	if _, err := adm.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("2000")}, {Name: "local.retention.ms", Value: new("1000")}}, topic); err != nil {
		t.Fatal(err)
	}
	tiered.AwaitOffset(t, b, topic, 0, tiered.Earliest, 3000)

	// Nothing is left of a topic that is gone.
	tiered.Fill(t, b, topic, 0, 3200, 6400)
	if _, err := adm.DeleteTopic(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	awaitNoObjects(t, remoteDir(a), "/")
}

// awaitNoObjects waits until the store has no object with a text in its path.
func awaitNoObjects(t *testing.T, dir, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()
	wait.Within(ctx, t, "objects to go", func() (bool, error) {
		left := slices.DeleteFunc(tiered.RemoteObjects(t, dir), func(path string) bool { return !strings.Contains(path, text) })
		return len(left) == 0, fmt.Errorf("there are %v", left)
	})
}

// TestTieringCheck lets the store and the metadata differ, and has fsck find it and repair it.
func TestTieringCheck(t *testing.T) {
	slots.Parallel(t)
	a := testkit.StartAll(t, testkit.AllOptions{Properties: tiered.Properties()})
	b := []string{a.Bootstrap}
	const topic = "checked"
	tiered.CreateTopic(t, b, topic, 1, 1, map[string]*string{"local.retention.ms": new("-2")})
	tiered.Fill(t, b, topic, 0, 0, 3200)
	tiered.AwaitOffset(t, b, topic, 0, tiered.LatestTiered, 2900)
	fsck := func(fails bool, args ...string) string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), testkit.Binary(t), append([]string{"tiering", "fsck", "--admin", a.Admin}, args...)...).CombinedOutput()
		if (err != nil) != fails {
			t.Fatalf("fsck %v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	if out := fsck(false); !strings.Contains(out, "8 shards, 3 segments, 3 objects, 0 differences") {
		t.Fatalf("got %v, want 3 segments without differences", out)
	}
	objects := tiered.RemoteObjects(t, remoteDir(a))
	slices.Sort(objects)
	// Somebody has copied an object under another segment's id, and lost another one. The finish of a copy must be a while ago
	// before its object is missed.
	orphan := strings.TrimSuffix(objects[0], ".log")
	orphan = orphan[:len(orphan)-4] + "AAAA"
	for _, suffix := range []string{".log", ".indexes"} {
		data, err := os.ReadFile(strings.TrimSuffix(objects[0], ".log") + suffix)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(orphan+suffix, data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if out := fsck(true); !strings.Contains(out, "orphan  left") {
		t.Fatalf("got %v, want an orphan left", out)
	}
	if out := fsck(true, "--repair"); !strings.Contains(out, "orphan  left") { // it is too young
		t.Fatalf("got %v, want the young orphan left", out)
	}
	if out := fsck(false, "--repair", "--older-than", "0s"); !strings.Contains(out, "orphan  repaired") {
		t.Fatalf("got %v, want the orphan repaired", out)
	}
	if got := tiered.RemoteObjects(t, remoteDir(a)); len(got) != 3 {
		t.Fatalf("got %v, want 3 objects", got)
	}
	out, err := exec.CommandContext(t.Context(), testkit.Binary(t), "tiering", "status", "--admin", a.Admin).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "checked  0          3") {
		t.Fatalf("got %v\n%s, want 3 remote segments", err, out)
	}
}

// TestManyColdPartitions has many more partitions than there are slots for passes: each becomes remote, and one consumer reads all of
// them, several with one fetch.
func TestManyColdPartitions(t *testing.T) {
	slots.Parallel(t)
	properties := map[string]string{"remote.log.manager.copier.thread.pool.size": "2", "remote.log.reader.threads": "4"}
	for k, v := range tiered.Properties() {
		properties[k] = v
	}
	a := testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	b := []string{a.Bootstrap}
	const topic, partitions, records = "many", 24, 1100
	tiered.CreateTopic(t, b, topic, partitions, 1, nil)
	offsets := map[int32]kgo.Offset{}
	for p := range int32(partitions) {
		tiered.Fill(t, b, topic, p, 0, records)
		offsets[p] = kgo.NewOffset().At(0)
	}
	for p := range int32(partitions) {
		tiered.AwaitOffset(t, b, topic, p, tiered.EarliestLocal, 1000)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()
	cl := testkit.ClientOf(t, b, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: offsets}))
	next := make([]int64, partitions)
	for left := partitions * records; left > 0; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%d records are left: %v", left, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != next[r.Partition] || !bytes.Equal(r.Value, tiered.Value(r.Offset)) {
				t.Fatalf("partition %d: offset %d, want %d", r.Partition, r.Offset, next[r.Partition])
			}
			next[r.Partition]++
			left--
		})
	}
}
