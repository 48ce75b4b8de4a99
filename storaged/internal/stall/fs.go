package stall

import (
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
)

// This file wraps a file system, so that a Watch knows of each operation while it is in progress.

// A blocked system call holds a thread, and the runtime ends a process that has 10,000. Beyond freeThreads, changes to a directory
// share extraThreads.
const freeThreads, extraThreads = 256, 64

type threadLimit struct {
	busy  atomic.Int32
	slots chan struct{}
}

// change runs an operation other than a read.
func (w *Watch) change(op Op, do func() error) error {
	defer w.threads.busy.Add(-1)
	if w.threads.busy.Add(1) > freeThreads {
		w.threads.slots <- struct{}{}
		defer func() { <-w.threads.slots }()
	}
	defer w.Begin(op).End()
	return do()
}

// FS returns a view of a file system whose operations the watch tracks. RemoveAll is left out, because it may rightly take long.
func (w *Watch) FS(inner vfs.FS) vfs.FS { return &watchedFS{inner, w} }

// probeName is a file at the root of a log directory. Kafka ignores it.
const probeName = ".disk-probe"

// Probe uses a directory in each way that logs do, so that it is seen to hang while they are idle. An error is an answer too.
func (w *Watch) Probe(inner vfs.FS, dir string) {
	if f, err := w.FS(inner).OpenFile(filepath.Join(dir, probeName), os.O_CREATE|os.O_RDWR, 0o644); err == nil {
		b := []byte{'\n'}
		_, _ = f.WriteAt(b, 0)
		_ = f.Sync()
		_, _ = f.ReadAt(b, 0)
		_ = f.Close()
	}
	defer w.Begin(Read).End()
	_, _, _ = vfs.Space(dir)
}

type watchedFS struct {
	vfs.FS
	watch *Watch
}

func (s *watchedFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f := &watchedFile{watch: s.watch}
	open := func() (err error) { f.File, err = s.FS.OpenFile(name, flag, perm); return err }
	var err error
	if flag == os.O_RDONLY {
		defer s.watch.Begin(Read).End()
		err = open()
	} else {
		err = s.watch.change(Write, open)
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (s *watchedFS) ReadFile(name string) ([]byte, error) {
	defer s.watch.Begin(Read).End()
	return s.FS.ReadFile(name)
}

func (s *watchedFS) ReadDir(name string) ([]fs.DirEntry, error) {
	defer s.watch.Begin(Read).End()
	return s.FS.ReadDir(name)
}

func (s *watchedFS) Stat(name string) (fs.FileInfo, error) {
	defer s.watch.Begin(Read).End()
	return s.FS.Stat(name)
}

func (s *watchedFS) MkdirAll(name string, perm os.FileMode) error {
	return s.watch.change(Change, func() error { return s.FS.MkdirAll(name, perm) })
}

func (s *watchedFS) Rename(from, to string) error {
	return s.watch.change(Change, func() error { return s.FS.Rename(from, to) })
}

func (s *watchedFS) Remove(name string) error {
	return s.watch.change(Change, func() error { return s.FS.Remove(name) })
}

func (s *watchedFS) Chtimes(name string, modified time.Time) error {
	return s.watch.change(Write, func() error { return s.FS.Chtimes(name, modified) })
}

func (s *watchedFS) SyncDir(name string) error {
	return s.watch.change(Sync, func() error { return s.FS.SyncDir(name) })
}

type watchedFile struct {
	vfs.File
	watch    *Watch
	unsynced atomic.Int64
}

func (f *watchedFile) ReadAt(p []byte, offset int64) (int, error) {
	defer f.watch.Begin(Read).End()
	return f.File.ReadAt(p, offset)
}

func (f *watchedFile) Size() (int64, error) {
	defer f.watch.Begin(Read).End()
	return f.File.Size()
}

// Pin may have to open the file again.
func (f *watchedFile) Pin() (*os.File, error) {
	defer f.watch.Begin(Read).End()
	return f.File.Pin()
}

func (f *watchedFile) WriteAt(p []byte, offset int64) (n int, err error) {
	err = f.watch.change(Write, func() (err error) { n, err = f.File.WriteAt(p, offset); return err })
	f.unsynced.Add(int64(n))
	return n, err
}

func (f *watchedFile) WriteBuffers(buffers [][]byte, offset int64) (n int64, err error) {
	err = f.watch.change(Write, func() (err error) { n, err = f.File.WriteBuffers(buffers, offset); return err })
	f.unsynced.Add(n)
	return n, err
}

func (f *watchedFile) Reserve(size int64) error {
	return f.watch.change(Write, func() error { return f.File.Reserve(size) })
}

func (f *watchedFile) Truncate(size int64) error {
	return f.watch.change(Write, func() error { return f.File.Truncate(size) })
}

// Sync also tells the watch how many bytes it has to write, for which it gets more time before it counts as hung.
func (f *watchedFile) Sync() error {
	return f.watch.change(Sync, func() error {
		bytes := f.unsynced.Swap(0)
		g := f.watch.current.Load()
		g.pending[Sync].Add(1) // This keeps the generation that holds the bytes.
		g.syncBytes.Add(bytes)
		defer g.pending[Sync].Add(-1)
		defer g.syncBytes.Add(-bytes)
		return f.File.Sync()
	})
}

func (f *watchedFile) Close() error {
	defer f.watch.Begin(Write).End()
	return f.File.Close()
}
