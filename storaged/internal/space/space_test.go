package space

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
)

const mib = 1 << 20

func TestDefaultFloor(t *testing.T) {
	for total, want := range map[int64]int64{0: 0, 8 * mib: 2 * mib, 100 * mib: 16 * mib, 1000 * mib: 50 * mib, math.MaxInt64: 256 * mib} {
		if got := defaultFloor(total); got != want {
			t.Errorf("defaultFloor(%d) = %d, want %d", total, got, want)
		}
	}
}

func TestLevels(t *testing.T) {
	level := Normal
	for i, step := range []struct {
		free, reserved int64
		want           Level
	}{
		{256, 32, Normal}, {255, 32, Low}, {260, 32, Low}, {264, 32, Normal}, {127, 32, Critical}, {0, 32, Critical},
		{3, 12, Exhausted}, {5, 12, Exhausted}, {130, 12, Critical}, {200, 0, Low}, {300, 0, Normal},
	} {
		level = (Usage{Total: 1 << 40, Free: step.free * mib, Floor: 256 * mib}).level(level, step.reserved*mib)
		if level != step.want {
			t.Fatalf("step %d, %+v: got level %d", i, step, level)
		}
	}
}

func TestWritesWaitForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		stop := make(chan struct{})
		v := New(dir)
		defer v.Close()
		v.Refresh(0)
		var full atomic.Bool
		disk := &FS{Volume: v, Stop: stop, Disposable: func(name string) bool { return strings.Contains(name, "scratch") },
			FS: vfstest.Faulty{FS: vfs.OS{}, Inject: func(op vfstest.Op, _ string) error {
				if full.Load() && op == vfstest.OpWrite {
					return syscall.ENOSPC
				}
				return nil
			}}}
		write := func(name string) error {
			return vfs.WriteFileAtomically(disk, filepath.Join(dir, name), []byte("data"), false)
		}

		full.Store(true)
		if err := write("scratch"); !vfs.IsFull(err) {
			t.Fatalf("a disposable file got %v, want ENOSPC", err)
		}
		v.RemoveAfter("owner", time.Hour, func() { full.Store(false) })
		time.AfterFunc(time.Second, func() { v.Refresh(0) })
		begin := time.Now()
		if err := write("kept"); err != nil || time.Since(begin) > time.Minute {
			t.Fatalf("got %v after %v, want success as soon as Refresh has run the removal", err, time.Since(begin))
		}
		if data, _ := os.ReadFile(filepath.Join(dir, "kept")); string(data) != "data" {
			t.Errorf("got %q, want data", data)
		}
		synctest.Wait()
		v.Refresh(0)
		if v.Level() != Normal {
			t.Errorf("got level %d, want Normal", v.Level())
		}
		full.Store(true)
		close(stop)
		if err := write("late"); !vfs.IsFull(err) {
			t.Errorf("got %v during shutdown, want ENOSPC", err)
		}
	})
}
