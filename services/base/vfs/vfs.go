// Package vfs is the file system as storage code sees it: a small interface over the operating system's files, so that
// tests can make any single operation fail.
//
// It owns that interface, its one real implementation and the faulty one for tests; it must never cache or reorder, nor
// know what is in the files.
package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// FS is a file system.
//
//nolint:interfacebloat // as os has them
type FS interface {
	// OpenFile opens a file as os.OpenFile does.
	OpenFile(name string, flag int, perm os.FileMode) (File, error)
	ReadFile(name string) ([]byte, error)
	ReadDir(name string) ([]fs.DirEntry, error)
	Stat(name string) (fs.FileInfo, error)
	MkdirAll(name string, perm os.FileMode) error
	Rename(from, to string) error
	Remove(name string) error
	RemoveAll(name string) error
	// Chtimes sets when a file was modified.
	Chtimes(name string, modified time.Time) error
	// SyncDir makes the entries of a directory durable.
	SyncDir(name string) error
	// WriteBack asks the system to begin writing a range to the disk. It is only a hint: it makes nothing durable, and leaves
	// every error for the file's next Sync. It can block.
	WriteBack(r Range)
	// WritingBack reports whether the disk has yet to finish such a write.
	WritingBack(r Range) bool
}

// Range is a part of a file.
type Range struct {
	Name           string
	Offset, Length int64
}

// File is an open file.
//
//nolint:interfacebloat // as os.File has them
type File interface {
	io.ReaderAt
	io.WriterAt
	// WriteBuffers writes buffers consecutively, starting at an offset, with as few system calls as possible. It returns how
	// many bytes were written, which is all of them if err is nil.
	WriteBuffers(buffers [][]byte, offset int64) (int64, error)
	// Reserve preallocates disk space without changing the file's size. It is a no-op on file systems that lack support.
	Reserve(size int64) error
	Truncate(size int64) error
	Sync() error
	Size() (int64, error)
	Close() error
	// Pin returns the operating system's file, for sendfile, and keeps it valid until Unpin, which must precede Close.
	// It returns nil if there is no descriptor to spare; the caller then reads with ReadAt and does not call Unpin.
	Pin() (*os.File, error)
	Unpin()
}

// OS is the operating system's file system.
type OS struct{}

// ReadDir lists a directory, sorted by name.
func (OS) ReadDir(name string) ([]fs.DirEntry, error) { return os.ReadDir(name) }

// Stat describes a file.
func (OS) Stat(name string) (fs.FileInfo, error) { return os.Stat(name) }

// MkdirAll creates a directory and its parents.
func (OS) MkdirAll(name string, perm os.FileMode) error { return os.MkdirAll(name, perm) }

// Rename moves a file or directory, replacing any existing file.
func (OS) Rename(from, to string) error { return os.Rename(from, to) }

// Remove removes a file or an empty directory.
func (OS) Remove(name string) error { return os.Remove(name) }

// RemoveAll removes a directory with everything in it.
func (OS) RemoveAll(name string) error { return os.RemoveAll(name) }

// Chtimes sets a file's modification time and leaves its access time unchanged.
func (OS) Chtimes(name string, modified time.Time) error {
	return os.Chtimes(name, time.Time{}, modified)
}

// SyncDir makes the entries of a directory durable.
func (OS) SyncDir(name string) error {
	d, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

type osFile struct{ *os.File }

func (f osFile) Pin() (*os.File, error) { return f.File, nil }

func (osFile) Unpin() {}

func (f osFile) Size() (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return st.Size(), nil
}

// WriteFileAtomically replaces a small file so that readers see the old or the new contents, even after a process crash. With
// sync, the new contents also survive a power loss.
func WriteFileAtomically(fsys FS, name string, data []byte, sync bool) error {
	tmp := name + ".tmp"
	f, err := fsys.OpenFile(tmp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err == nil && sync {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err != nil {
		return err
	}
	if err := fsys.Rename(tmp, name); err != nil {
		return err
	}
	if sync {
		return fsys.SyncDir(filepath.Dir(name))
	}
	return nil
}

// errShortWrite is a write that the system cut short without saying why.
var errShortWrite = fmt.Errorf("short write: %w", io.ErrShortWrite)
