package restore

import (
	"bytes"
	"crypto/rand"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// wholePoint returns the time of the point that an error recommends.
func wholePoint(refusal string) string {
	return regexp.MustCompile(`whole point is that of (\S+Z)`).FindStringSubmatch(refusal)[1]
}

func TestDamageIsNamedOnAnyStore(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, _, process := b.single()
	s.create("orders", 1)
	s.create("history", 1, tiered...)
	s.write("orders", "a=first")
	s.awaitPoint()
	s.write("orders", "b=second")
	s.awaitPoint()
	s.write("orders", "c=third")
	s.awaitPoint()
	s.run("topics", "delete", "orders")
	s.awaitPoint()
	pack := b.holding("second")[0]
	b.write(pack, bytes.ReplaceAll(b.read(pack), []byte("second"), []byte("secend")))

	out := s.refuses([]string{"topics", "restore", "orders", "--execute"}, "offsets 1 to 1 of orders-0", pack, "the newest whole point is that of")
	s.run("topics", "restore", "orders", "--at", wholePoint(out), "--as", "earlier", "--execute")
	s.has("earlier", "0:a=first")
	s.run("topics", "delete", "orders")
	if out := s.run("topics", "restore", "orders", "--partial", "--execute"); !strings.Contains(out, "skipped offsets 1 to 1") {
		t.Errorf("got %s, want a warning of the skipped record", out)
	}
	s.has("orders", "0:a=first", "2:c=third")

	s.write("history", "h=remote")
	s.awaitPoint()
	s.awaitRemote("history")
	s.write("orders", "d=fourth")
	s.awaitPoint()
	process.Stop()
	s.run(b.preview()...)
	s.refuses(b.preview("recovery.points.key.file="+keyFile(t)), "is encrypted with the key")
	s.refuses(b.preview("rsm.config.prefix=elsewhere"), "no recovery points", "rsm.config.prefix")
	rotated, _ := os.ReadFile(b.settings["recovery.points.key.file"])
	testkit.Must(t, os.WriteFile(b.settings["recovery.points.key.file"], append([]byte(rand.Text()+rand.Text()+"\r\n"), rotated...), 0o600))
	s.run(b.preview()...)
	b.remove(b.objects(".seg")[0].Key)
	s.refuses(b.preview(), "offsets 0 to 0 of history-0", "not found", "the newest whole point is that of")
	b.remove(b.holding("fourth")[0])
	start := slices.Concat([]string{"all", "--data", t.TempDir(), "--kafka-listen", testkit.FreeAddress(t)},
		b.preview("recovery.restore.nodes=1", "admin.listeners=")[2:])
	s.refuses(start, "offsets 3 to 3 of orders-0", "the newest whole point is that of", "recovery.restore.at")
	points := b.objects("/points/")
	b.write(points[len(points)-1].Key, []byte("no manifest"))
	s.refuses(b.preview(), points[len(points)-1].Key, "corrupt", "the newest whole point is that of")
}

func TestAPartialRestoreDoesWithoutTheRecordOfASegment(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	old, _, process := b.single("rlmm.config.remote.log.metadata.topic.num.partitions=1")
	old.create("history", 1, tiered...)
	old.write("history", "a=1")
	old.awaitRemote("history")
	old.awaitPoint()
	lost := slices.DeleteFunc(b.holding("__remote_log_metadata"), func(key string) bool { return !strings.Contains(key, "/packs/shared/") })
	old.create("intact", 1, tiered...)
	old.write("intact", "i=1")
	old.awaitRemote("intact")
	old.write("history", "b=2")
	old.awaitRemote("history")
	at := old.awaitPoint()
	for _, key := range lost {
		b.remove(key)
	}

	old.run("topics", "restore", "intact", "--at", at, "--as", "whole", "--execute")
	old.has("whole", "0:i=1")
	restore := []string{"topics", "restore", "history", "--at", at, "--as", "part", "--execute"}
	old.refuses(restore, "offsets 0 to 0 of history-0", "__remote_log_metadata-0")
	if out := old.run(append(restore, "--partial")...); !strings.Contains(out, "skipped offsets 0 to 0") {
		t.Errorf("got %s, want a warning of the skipped record", out)
	}
	if out := old.run(restore...); !strings.Contains(out, "with --partial") {
		t.Errorf("a repeated command prints %s, want a warning that the restore was partial", out)
	}
	old.has("part", "1:b=2")
	process.Stop()

	old.refuses(b.preview("recovery.restore.at="+at), "offsets 0 to 0 of history-0")
	s, _, _ := b.single("recovery.restore.nodes=1", "recovery.restore.at="+at, "recovery.restore.partial=true")
	s.has("intact", "0:i=1")
	s.run("recovery", "confirm", "--force", "--execute")
	wait.For(t, "the cluster to find the segment", func() bool { return len(s.read("history")) > 1 })
	s.has("history", "0:a=1", "1:b=2")
}

// A gap in the local log would be tiered, and the real segment deleted as a spare copy.
func TestAPartialRestoreFindsTheNewestSegmentAgain(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	old, _, process := b.single("rlmm.config.remote.log.metadata.topic.num.partitions=1")
	old.create("history", 1, tiered...)
	old.write("history", "a=1")
	old.awaitRemote("history")
	old.awaitPoint()
	kept := b.holding("__remote_log_metadata")
	old.create("quiet", 1, tiered...)
	for _, topic := range []string{"history", "quiet"} {
		old.write(topic, "b=2")
		old.awaitRemote(topic)
	}
	at := old.awaitPoint()
	process.Stop()
	for _, key := range b.holding("__remote_log_metadata") {
		if strings.Contains(key, "/packs/shared/") && !slices.Contains(kept, key) {
			b.remove(key)
		}
	}
	s, _, _ := b.single("recovery.restore.nodes=1", "recovery.restore.at="+at, "recovery.restore.partial=true")
	s.run("recovery", "confirm", "--force", "--execute")
	for topic, want := range map[string][]string{"history": {"0:a=1", "1:b=2"}, "quiet": {"0:b=2"}} {
		if local, err := s.AdminClient.ListLocalLogStartOffsets(t.Context(), topic); err != nil || local[topic][0].Offset != int64(len(want)) {
			t.Errorf("got %v and %v, want the local log of %s to begin behind the lost segment", local, err, topic)
		}
		s.has(topic, want...)
	}
}

func TestASegmentThatWasGivenUpIsNoDamage(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	old, _, process := b.single()
	old.create("history", 1, tiered...)
	for _, record := range []string{"a=1", "b=lost", "c=3"} {
		old.write("history", record)
		old.awaitRemote("history")
	}
	for _, o := range b.objects(".seg") {
		if bytes.Contains(b.read(o.Key), []byte("lost")) {
			b.remove(o.Key)
		}
	}
	wait.Until(t, "the segment to be given up", func() error {
		_, err := old.try("tiering", "fsck", "--admin", process.Admin, "--forget-missing")
		return err
	})
	at := old.awaitPoint()
	if out := old.run("topics", "restore", "history", "--as", "copy", "--execute"); !strings.Contains(out, "skipped offsets 1 to 1") {
		t.Errorf("got %s, want a warning of the gap", out)
	}
	old.has("copy", "0:a=1", "2:c=3")
	old.run(b.preview("recovery.restore.at=" + at)...)
}

func TestAMissingManifestIsNamed(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, _, _ := b.single()
	s.create("orders", 1)
	s.write("orders", "a=1")
	s.awaitPoint()
	s.write("orders", "b=2")
	s.awaitPoint()
	s.run("topics", "delete", "orders")
	s.awaitPoint()
	last := regexp.MustCompile(`"point": *(\d+)`).FindStringSubmatch(s.run("topics", "restore", "orders", "-o", "json"))[1]
	b.remove(b.objects("/points/" + last + ".")[0].Key)
	out := s.refuses([]string{"topics", "restore", "orders", "--execute"}, "not found", "the newest whole point is that of")
	s.run("topics", "restore", "orders", "--at", wholePoint(out), "--execute")
}

func TestADamagedMarkOfAPurgeIsWrittenAgain(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, _, process := b.single()
	s.create("patients", 1)
	at := s.awaitPoint()
	s.run("topics", "delete", "patients", "--purge")
	process.Stop()
	mark := b.objects("/purges/")[0].Key
	b.write(mark, []byte("no mark"))
	s.refuses(b.preview(), mark, "delete it")
	process.Start()
	s.awaitPoint()
	wait.For(t, "the mark to be written again", func() bool { return string(b.read(mark)) != "no mark" })
	if out := s.run(b.preview("recovery.restore.at=" + at)...); strings.Contains(out, "patients") {
		t.Errorf("got %s, want no purged topic", out)
	}
}

func TestALostKeyNamesTheLastPointOfTheOthers(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, _, process := b.single()
	s.awaitPoint()
	path := b.settings["recovery.points.key.file"]
	saved := t.TempDir() + "/saved"
	testkit.Must(t, os.Link(path, saved))
	testkit.Must(t, os.Rename(keyFile(t), path))
	s.create("orders", 1)
	s.awaitPoint()
	process.Stop()
	out := s.refuses(b.preview("recovery.points.key.file="+saved, "recovery.restore.partial=true"),
		"is encrypted with the key", "the newest whole point is that of")
	if out := s.run(b.preview("recovery.points.key.file="+saved, "recovery.restore.at="+wholePoint(out))...); !strings.Contains(out, "revoked") {
		t.Errorf("got %s, want a warning that revoked rights cannot be named", out)
	}
}

func TestAClusterIsFoundByItsIDAlone(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, _, process := b.single()
	s.awaitPoint()
	process.Stop()
	at := b.checked()
	entry := b.objects("/recovery/clusters/")[0].Key
	b.remove(entry)
	s.refuses(b.preview(at), "cluster.id")
	s.run(b.preview(at, "cluster.id="+entry[strings.LastIndex(entry, "/")+1:])...)
}

func TestATopicIsRestoredFromAPointBeforeARepair(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, _, process := b.single()
	s.create("history", 1, "remote.storage.enable=true", "segment.ms=300", "retention.ms=-1")
	for i, record := range []string{"a=1", "b=2"} {
		s.write("history", record)
		wait.For(t, "a segment to be copied", func() bool {
			s.write("history", record)
			return len(b.objects(".seg")) > i
		})
	}
	at := s.awaitPoint()
	want := len(s.read("history"))
	lost := b.objects(".seg")[0].Key
	b.remove(lost)
	wait.Until(t, "the segment to be repaired", func() error {
		_, err := s.try("tiering", "fsck", "--admin", process.Admin, "--repair")
		return err
	})
	s.run("topics", "restore", "history", "--at", at, "--as", "copy", "--execute")
	if got := len(s.read("copy")); got != want {
		t.Errorf("got %d records, want %d", got, want)
	}
	s.refuses(b.preview("recovery.restore.at="+at), lost)
}
