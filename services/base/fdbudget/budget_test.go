package fdbudget

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/vfs/memfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
)

func newBudget(limit int) *Budget { return New(limit, slog.New(slog.DiscardHandler)) }

// countingFS reports when more files are open than a limit allows.
type countingFS struct {
	vfs.FS
	t        *testing.T
	limit    int64
	open     atomic.Int64
	closeErr error
}

type countedFile struct {
	vfs.File
	fs *countingFS
}

func (c *countingFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := c.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	if n := c.open.Add(1); n > c.limit {
		c.t.Errorf("%d files are open, want at most %d", n, c.limit)
	}
	return countedFile{f, c}, nil
}

func (f countedFile) Close() error {
	f.fs.open.Add(-1)
	return errors.Join(f.File.Close(), f.fs.closeErr)
}

func create(t *testing.T, fsys vfs.FS, n int) []vfs.File {
	t.Helper()
	dir := t.TempDir()
	var files []vfs.File
	for i := range n {
		f, err := fsys.OpenFile(filepath.Join(dir, strconv.Itoa(i)), os.O_CREATE|os.O_EXCL|os.O_TRUNC|os.O_RDWR, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		files = append(files, f)
	}
	return files
}

func TestMoreFilesThanDescriptors(t *testing.T) {
	b := newBudget(5)
	disk := &countingFS{FS: vfs.OS{}, t: t, limit: 4}
	files := create(t, b.FS(disk), 50)
	const want = "abcdefghijklmnop"
	var writers sync.WaitGroup
	for at := range len(want) {
		writers.Go(func() {
			for _, f := range files {
				if _, err := f.WriteAt([]byte{want[at]}, int64(at)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	for i, f := range files {
		got := make([]byte, len(want))
		if _, err := f.ReadAt(got, 0); err != nil || string(got) != want {
			t.Errorf("file %d holds %q (%v), want %q", i, got, err, want)
		}
		f.Close()
	}
	if actual, counted := disk.open.Load(), b.open.Load(); actual != 0 || counted != 0 {
		t.Errorf("after closing: %d files open and %d counted, want none", actual, counted)
	}
}

func TestEachUseLeavesRoomForTheNext(t *testing.T) {
	b := newBudget(1024)
	for u, want := range [uses]int{Client: 616, Pinned: 51, Admin: 51, Service: 51} {
		got := 0
		for b.Acquire(Use(u)) {
			got++
		}
		if got != want {
			t.Errorf("%v acquired %d descriptors, want %d", Use(u), got, want)
		}
	}
	create(t, b.FS(&countingFS{FS: vfs.OS{}, t: t, limit: 51}), 60)
}

func TestConnectionsEvictFilesUnlessPinned(t *testing.T) {
	b := newBudget(20)
	disk := &countingFS{FS: vfs.OS{}, t: t, limit: 16}
	files := create(t, b.FS(disk), 16)
	pinned, err := files[0].Pin()
	if err != nil {
		t.Fatal(err)
	}
	defer files[0].Unpin()
	clients := int64(0)
	for b.Acquire(Client) {
		clients++
	}
	if open := disk.open.Load(); clients != 11 || open != 5 {
		t.Errorf("%d clients and %d files, want 11 and 5", clients, open)
	}
	if _, err := pinned.Stat(); err != nil {
		t.Errorf("pinned file: %v, want it open", err)
	}
}

func TestEvictionKeepsAWriteError(t *testing.T) {
	files := create(t, newBudget(1).FS(&countingFS{FS: vfs.OS{}, t: t, limit: 1, closeErr: syscall.EIO}), 2)
	if err := files[0].Sync(); !errors.Is(err, syscall.EIO) {
		t.Errorf("Sync() = %v, want the error that closing the descriptor reported", err)
	}
}

func TestSystemShortageIsNotAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		until := time.Now().Add(time.Minute)
		fsys := newBudget(100).FS(vfstest.Faulty{FS: memfs.New(time.Now), Inject: func(op vfstest.Op, _ string) error {
			if op == vfstest.OpOpen && time.Now().Before(until) {
				return syscall.EMFILE
			}
			return nil
		}})
		if err := errors.Join(fsys.MkdirAll("/d", 0o755), vfs.WriteFileAtomically(fsys, "/d/f", []byte("x"), true)); err != nil {
			t.Errorf("write during a shortage: %v, want it to wait and succeed", err)
		}
	})
}

func TestListenerRefusesWhatExceedsTheBudget(t *testing.T) {
	b := newBudget(20)
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := b.Listener(socket, Admin)
	defer l.Close()
	dial := func() net.Conn {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	dial()
	first, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	go l.Accept()
	if _, err := dial().Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("read on the second connection: %v, want EOF", err)
	}
	first.Close()
	first.Close()
	if got := b.Available(Admin); got != 1 {
		t.Errorf("%d descriptors available after closing twice, want 1", got)
	}
}
