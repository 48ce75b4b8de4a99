package fdbudget

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"chancery.example/chancery.git/services/base/vfs"
)

// FS returns a view of a file system that allows any number of open files. Only the recently used ones have a
// descriptor; the others are reopened by name on their next operation. So after renaming or removing a file, callers
// must discard what they read from it, unless it was pinned before.
//
// Operations wait for a descriptor instead of failing with EMFILE or ENFILE.
func (b *Budget) FS(inner vfs.FS) vfs.FS {
	if b == nil {
		return inner
	}
	return &fileSystem{inner, b}
}

type fileSystem struct {
	vfs.FS
	budget *Budget
}

func (s *fileSystem) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f := &file{fs: s, name: name, flag: flag &^ (os.O_CREATE | os.O_EXCL | os.O_TRUNC)}
	if _, err := f.open(flag, perm); err != nil {
		return nil, err
	}
	f.done()
	return f, nil
}

func (s *fileSystem) ReadFile(name string) (data []byte, err error) {
	s.briefly(func() error { data, err = s.FS.ReadFile(name); return err })
	return data, err
}

func (s *fileSystem) ReadDir(name string) (entries []fs.DirEntry, err error) {
	s.briefly(func() error { entries, err = s.FS.ReadDir(name); return err })
	return entries, err
}

func (s *fileSystem) RemoveAll(name string) (err error) {
	s.briefly(func() error { err = s.FS.RemoveAll(name); return err })
	return err
}

func (s *fileSystem) SyncDir(name string) (err error) {
	s.briefly(func() error { err = s.FS.SyncDir(name); return err })
	return err
}

// briefly runs an operation that opens and closes a descriptor.
func (s *fileSystem) briefly(op func() error) {
	s.withDescriptor(op)
	s.budget.open.Add(-1)
}

// withDescriptor counts a descriptor and repeats op while the system has none: the reserve can be overdrawn, and the
// system-wide table can be full.
func (s *fileSystem) withDescriptor(op func() error) {
	s.budget.take()
	for err := op(); errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE); err = op() {
		s.budget.warn("waiting for a file descriptor; raise the limit (ulimit -n, LimitNOFILE)", "error", err)
		s.budget.makeRoom()
	}
}
