package space

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
)

// retryInterval is how often a write that waits for space is repeated.
const retryInterval = 100 * time.Millisecond

// ErrNotWaiting wraps the lack of space of an operation that FS.MayWait did not let wait. The disk is not at fault.
var ErrNotWaiting = errors.New("not waiting for disk space")

// FS is a view of a volume on which a lack of space is not an error: the operation is repeated until it succeeds. That is safe
// because every write names its position. Sync is never repeated, since a failed one may have dropped the data.
type FS struct {
	vfs.FS
	Volume *Volume
	// Stop, once closed, makes operations fail instead of waiting.
	Stop <-chan struct{}
	// MayWait, if set, is asked before each wait.
	MayWait func() bool
	// Disposable selects files whose writer can start over. They fail with ENOSPC before the volume is completely full.
	Disposable func(name string) bool
	// Doomed, if set, selects the names that files get before they are deleted.
	Doomed func(name string) bool
}

// retry runs an operation until it no longer fails for lack of space. It first gives up the volume's reserve, part by part, and then
// waits.
func (s *FS) retry(op func() error) error {
	v := s.Volume
	err := op()
	for ; vfs.IsFull(err) && v.releaseReserve(); err = op() {
		v.measure()
	}
	if !vfs.IsFull(err) {
		return err
	}
	if s.MayWait != nil && !s.MayWait() {
		return fmt.Errorf("%w: %w", ErrNotWaiting, err)
	}
	v.blocked.Add(1)
	defer v.blocked.Add(-1)
	v.measure()
	for ; vfs.IsFull(err); err = op() {
		select {
		case <-time.After(retryInterval):
		case <-s.Stop:
			return err
		}
		if s.MayWait != nil && !s.MayWait() {
			return fmt.Errorf("%w: %w", ErrNotWaiting, err)
		}
	}
	return err
}

// OpenFile implements vfs.FS.
func (s *FS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f := &file{fs: s, disposable: s.Disposable(name)}
	err := f.write(func() (err error) { f.File, err = s.FS.OpenFile(name, flag, perm); return err })
	if err != nil {
		return nil, err
	}
	return f, nil
}

// MkdirAll implements vfs.FS.
func (s *FS) MkdirAll(name string, perm os.FileMode) error {
	return s.retry(func() error { return s.FS.MkdirAll(name, perm) })
}

// Rename implements vfs.FS. A new name may need a block, so a rename that prepares a deletion fails instead of waiting.
func (s *FS) Rename(from, to string) error {
	if s.Doomed != nil && s.Doomed(to) {
		return s.FS.Rename(from, to)
	}
	return s.retry(func() error { return s.FS.Rename(from, to) })
}

type file struct {
	vfs.File
	fs         *FS
	disposable bool
}

func (f *file) write(op func() error) error {
	if !f.disposable {
		return f.fs.retry(op)
	}
	if u := f.fs.Volume.Usage(); u.Free < u.reserveBytes()/2 {
		return syscall.ENOSPC
	}
	return op()
}

func (f *file) WriteAt(p []byte, offset int64) (n int, err error) {
	err = f.write(func() (err error) { n, err = f.File.WriteAt(p, offset); return err })
	f.fs.Volume.wrote(int64(n))
	return n, err
}

func (f *file) WriteBuffers(buffers [][]byte, offset int64) (n int64, err error) {
	err = f.write(func() (err error) { n, err = f.File.WriteBuffers(buffers, offset); return err })
	f.fs.Volume.wrote(n)
	return n, err
}

// Reserve skips a preallocation that does not fit above the floor.
func (f *file) Reserve(size int64) error {
	if u := f.fs.Volume.Usage(); u.Free-size < u.Floor {
		return nil
	}
	defer f.fs.Volume.wrote(size)
	if err := f.File.Reserve(size); !vfs.IsFull(err) {
		return err
	}
	return nil
}
