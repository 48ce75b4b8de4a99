package vfs_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
)

func TestWriteBuffers(t *testing.T) {
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		var buffers [][]byte
		var want []byte
		for range rapid.IntRange(0, 2500).Draw(t, "buffers") {
			b := bytes.Repeat([]byte{byte(len(buffers))}, len(buffers)%7)
			buffers = append(buffers, b)
			want = append(want, b...)
		}
		f, err := vfs.OS{}.OpenFile(filepath.Join(dir, "f"), os.O_CREATE|os.O_RDWR|os.O_TRUNC, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		n, err := f.WriteBuffers(buffers, 3)
		if err != nil || n != int64(len(want)) {
			t.Fatalf("got %v, error %v; want %v and no error", n, err, len(want))
		}
		got := make([]byte, len(want))
		if _, err := f.ReadAt(got, 3); len(want) > 0 && (err != nil || !bytes.Equal(got, want)) {
			t.Fatalf("read back: got %v, want the written bytes", err)
		}
	})
}

func TestWriteFileAtomically(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	for _, sync := range []bool{false, true} {
		if err := vfs.WriteFileAtomically(vfs.OS{}, name, []byte("new"), sync); err != nil {
			t.Fatal(err)
		}
	}
	errDisk := errors.New("disk")
	for _, op := range []vfstest.Op{vfstest.OpOpen, vfstest.OpWrite, vfstest.OpSync, vfstest.OpRename} {
		faulty := vfstest.Faulty{FS: vfs.OS{}, Inject: func(o vfstest.Op, _ string) error {
			if o == op {
				return errDisk
			}
			return nil
		}}
		if err := vfs.WriteFileAtomically(faulty, name, []byte("other"), true); !errors.Is(err, errDisk) {
			t.Errorf("got op %v, error %v; want %v", op, err, errDisk)
		}
		// Only the sync of the directory comes after the rename.
		if got, err := (vfs.OS{}).ReadFile(name); err != nil || string(got) != "new" {
			t.Errorf("after a failed %s: got %q %v, want new and no error", op, got, err)
		}
	}
}

// TestLock takes a lock from another process, which is this test again.
func TestLock(t *testing.T) {
	const variable = "CHANCERY_TEST_LOCK"
	if name := os.Getenv(variable); name != "" {
		_, err := vfs.Lock(name)
		if _, ok := errors.AsType[*vfs.LockedError](err); !ok {
			t.Fatalf("%v instead of a vfs.LockedError", err)
		}
		return
	}
	name := filepath.Join(t.TempDir(), ".lock")
	lock, err := vfs.Lock(name)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	other := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestLock$")
	other.Env = append(os.Environ(), variable+"="+name)
	if out, err := other.CombinedOutput(); err != nil {
		t.Errorf("another process: %v\n%s", err, out)
	}
}
