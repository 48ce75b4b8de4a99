package restore

import (
	"maps"
	"path"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// beside returns another prefix of the same bucket.
func (b *bucket) beside() *bucket {
	other := *b
	other.settings = maps.Clone(b.settings)
	other.settings["rsm.config.prefix"] += "-other"
	return &other
}

func TestARestoreFromACopyUsesOnlyTheCopy(t *testing.T) {
	slots.Parallel(t)
	original := newBucket(t)
	old, _, process := original.single()
	old.create("invoices", 1, tiered...)
	old.write("invoices", "a=1")
	old.awaitRemote("invoices")
	at := "recovery.restore.at=" + old.awaitPoint()
	process.Stop()

	copied := original.beside()
	prefix := original.settings["rsm.config.prefix"]
	copyAll := func(folder string) {
		for _, o := range original.objects(folder) {
			copied.write(copied.settings["rsm.config.prefix"]+strings.TrimPrefix(o.Key, prefix), original.read(o.Key))
		}
	}
	copyAll("/recovery/")
	old.refuses(copied.preview(at), "-other/v1/") // The original's segments do not make up for missing ones.
	copyAll("/v1/")
	copyAll("/owner/")

	first, firstDoor, process := copied.single("recovery.restore.nodes=1", at)
	first.run("recovery", "confirm", "--force", "--execute")
	at = "recovery.restore.at=" + first.awaitPoint()
	process.Stop()
	// This point is no copy, but its segments still name the original's prefix.
	second, secondDoor, _ := copied.single("recovery.restore.nodes=1", at)
	second.has("invoices", "0:a=1")
	second.run("recovery", "confirm", "--force", "--execute")
	second.run("topics", "delete", "invoices", "--purge")
	if n := firstDoor.count(prefix+"/") + secondDoor.count(prefix+"/"); n > 0 {
		t.Errorf("got %d requests for the original's objects, want none", n)
	}
	if theirs, own := original.objects("/v1/"), copied.objects("/v1/"); len(theirs) == 0 || len(own) > 0 {
		t.Errorf("the original has %d segments and the copy %d, want only the copy's deleted", len(theirs), len(own))
	}
}

func TestWhatIsBlockedInTheStoreIsReported(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, d, _ := b.single("recovery.points.interval.ms=200")
	diagnoses := func(text string) bool {
		out, _ := s.try("diagnose")
		return strings.Contains(out, text)
	}
	s.create("patients", 1, tiered...)
	s.write("patients", "a=1")
	s.awaitRemote("patients")
	s.awaitPoint()
	d.noDeletes.Store(true)
	check := append([]string{"tiering", "check"}, b.preview()[2:]...)
	s.run(check...)
	s.refuses(append(check, "--set", "rsm.config.endpoint="+d.Endpoint), "needs s3:DeleteObject")
	s.refuses([]string{"topics", "delete", "patients", "--purge"}, "are left", "AccessDenied")
	wait.For(t, "diagnose to name the segments", func() bool { return diagnoses("segments that cannot be deleted") })

	mark := path.Join(b.objects("/points/")[0].Key, "../../purges/1.damaged")
	b.write(mark, []byte("no mark"))
	wait.For(t, "diagnose to name the mark", func() bool { return diagnoses("1.damaged") })
	b.remove(mark)
	wait.For(t, "the finding to go", func() bool { return !diagnoses("cannot be restored") })
}

func TestAPurgeReachesAFormerPrefix(t *testing.T) {
	slots.Parallel(t)
	former := newBucket(t)
	_, settings := former.open()
	process := testkit.StartAll(t, testkit.AllOptions{Properties: settings})
	s := siteAt(t, process.Bootstrap)
	s.create("patients", 1)
	s.write("patients", "name=secret")
	s.awaitPoint()
	process.Stop()
	before := former.holding("secret")
	settings["rsm.config.prefix"] += "-new"
	process.Start()
	s.run("topics", "delete", "patients", "--purge")
	if after := former.holding("secret"); len(before) == 0 || len(after) > 0 {
		t.Errorf("the records were in %q and are in %q, want them gone", before, after)
	}
}
