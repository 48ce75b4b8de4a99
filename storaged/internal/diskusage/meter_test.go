package diskusage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const acme tenant.Prefix = "_t4k3x9q-"

// onDisk adds up the tenant's directories without the ledger.
func onDisk(logDir string) (bytes int64) {
	dirs, _ := filepath.Glob(filepath.Join(logDir, string(acme)+"*"))
	for _, dir := range dirs {
		filepath.Walk(dir, func(_ string, info fs.FileInfo, _ error) error {
			bytes += blocksOf(info)
			return nil
		})
	}
	return bytes
}

func write(fsys vfs.FS, name string, flag, bytes int) error {
	f, err := fsys.OpenFile(name, flag|os.O_RDWR, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(make([]byte, bytes), 0)
	return errors.Join(err, f.Reserve(1<<20), f.Close())
}

func TestLedgerFollowsTheDisk(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		rapid.SyncTest(rt, func(rt *rapid.T) {
			logDir, _ := os.MkdirTemp(t.TempDir(), "")
			charged := map[tenant.Prefix]int64{}
			ledger := New(vfs.OS{}, func(p tenant.Prefix, bytes int64) { charged[p] += bytes })
			fsys := ledger.FS()
			for step := range rapid.IntRange(1, 15).Draw(rt, "steps") {
				dir := filepath.Join(logDir, rapid.SampledFrom([]string{acme.Add("a-0"), acme.Add("b-0"), "other-0"}).Draw(rt, "dir"))
				name := filepath.Join(dir, rapid.SampledFrom([]string{"0.log", "0.index"}).Draw(rt, "file"))
				// Operations on what does not exist fail, which the ledger must survive too.
				switch rapid.IntRange(0, 6).Draw(rt, "operation") {
				case 0, 1, 2:
					fsys.MkdirAll(dir, 0o755)
					write(fsys, name, os.O_CREATE, rapid.IntRange(0, 20_000).Draw(rt, "bytes"))
				case 3:
					fsys.Rename(name, name+".deleted")
				case 4:
					fsys.Rename(dir, fmt.Sprint(dir, ".", step, "-delete"))
				case 5:
					fsys.Remove(name)
				case 6:
					fsys.RemoveAll(dir)
				}
				if rapid.Bool().Draw(rt, "measure") {
					time.Sleep(Interval)
					ledger.Measure(logDir)
					if want := onDisk(logDir); charged[acme] != want || charged[""] != 0 {
						rt.Fatalf("got %v, want %d for the tenant and nothing else", charged, want)
					}
				}
			}
		})
	})
}

func TestLedgerCountsOldLogsAndNewWritesAtOnce(t *testing.T) {
	logDir := t.TempDir()
	dir := filepath.Join(logDir, acme.Add("a-0"))
	name := filepath.Join(dir, "0.log")
	if err := errors.Join(os.Mkdir(dir, 0o755), write(vfs.OS{}, name, os.O_CREATE, 10)); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var charged int64
		ledger := New(vfs.OS{}, func(_ tenant.Prefix, bytes int64) { charged += bytes })
		ledger.FS().ReadDir(dir)
		ledger.Measure(logDir)
		opened := onDisk(logDir) // with what was preallocated
		if charged != opened {
			t.Errorf("after opening: got %d bytes, want %d", charged, opened)
		}
		if err := write(ledger.FS(), name, 0, 500_000); err != nil || charged != opened+500_000 {
			t.Errorf("after a write: got %d bytes, %v; want %d", charged, err, opened+500_000)
		}
		time.Sleep(Interval)
		ledger.Measure(logDir)
		if charged != onDisk(logDir) {
			t.Errorf("after measuring: got %d bytes, want %d", charged, onDisk(logDir))
		}
	})
}

func TestExtraReplicaOfAMoveIsNotCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logDir := t.TempDir()
		charged := int64(0)
		ledger := New(vfs.OS{}, func(_ tenant.Prefix, bytes int64) { charged += bytes })
		fsys := ledger.FS()
		dir := filepath.Join(logDir, acme.Add("a-0"))
		expect := func(when string, counts bool, err error) {
			t.Helper()
			time.Sleep(Interval)
			ledger.Measure(logDir)
			if err != nil || onDisk(logDir) == 0 || counts && charged != onDisk(logDir) || !counts && charged != 0 {
				t.Fatalf("%s: %d of %d bytes are charged, %v; want them to count: %v", when, charged, onDisk(logDir), err, counts)
			}
		}
		expect("when it is made", true, fsys.MkdirAll(dir, 0o755))
		ledger.Charge(dir, false)
		expect("while it is added", false, write(fsys, filepath.Join(dir, "0.log"), os.O_CREATE, 20_000))
		ledger.Charge(dir, true)
		ledger.Charge(dir, true)
		expect("once it is a replica", true, nil)
		ledger.Charge(dir, false)
		expect("after it has moved away", false, fsys.Rename(dir, dir+".1-delete"))
	})
}
