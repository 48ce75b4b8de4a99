package restore

import (
	"maps"
	"os"
	"path/filepath"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// testdata/README.md says what release 0.7 has written into this bucket. It had no prefix, so this is also a restore from a copy.
func TestABucketOfRelease07IsRestoredAndContinued(t *testing.T) {
	slots.Parallel(t)
	dir := t.TempDir()
	store := filepath.Join(dir, "store")
	keys := filepath.Join(dir, "keys")
	testkit.Must(t, os.CopyFS(filepath.Join(store, "copy"), os.DirFS("testdata/bucket-0.7")))
	testkit.Must(t, os.WriteFile(keys, []byte("this-key-seals-nothing-but-test-data\n"), 0o600))
	restore := func(at string) (*site, *testkit.All) {
		process := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{
			"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": store,
			"remote.log.manager.task.interval.ms": "200", "console.listeners": "", "offsets.retention.minutes": "2147483647",
			"recovery.points.enable": "true", "recovery.points.interval.ms": "500", "recovery.points.key.file": keys,
			"recovery.restore.nodes": "1", "recovery.restore.at": at, "rsm.config.prefix": "copy",
		}})
		s := siteAt(t, process.Bootstrap)
		s.has("history", "0:a=1", "1:b=2", "2:c=3")
		s.has("payments", "0:paid=1")
		if got := s.table("prices"); !maps.Equal(got, map[string]string{"tea": "2"}) {
			t.Errorf("got the prices %v, want only tea=2", got)
		}
		if got := s.position("billing", "orders", 0); got != 1 {
			t.Errorf("got the group's offset %d, want 1", got)
		}
		return s, process
	}

	s, process := restore("")
	s.has("orders", "0:a=1", "1:b=2")
	s.run("topics", "restore", "deleted", "--execute")
	s.has("deleted", "0:d=4")
	s.run("recovery", "confirm", "--force", "--execute")
	s.write("orders", "c=3")
	at := s.awaitPoint()
	process.Stop()

	s, _ = restore(at)
	s.has("orders", "0:a=1", "1:b=2", "2:c=3")
}
