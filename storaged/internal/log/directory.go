package log

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// directory is a partition's directory, and knows whether it may still be written to. It is safe for concurrent use.
type directory struct {
	path   string
	fs     vfs.FS
	logger *slog.Logger

	// failed is the first write error. After it nothing more is written, since the files may not match the in-memory state.
	failed atomic.Pointer[error]
	closed atomic.Bool
	// mu keeps Log.Delete from renaming the directory while the cleaner changes a file in it, or a snapshot is written. Delete sets
	// closed before it takes mu, and those two look at closed after they have taken it. So they either finish before the renaming, or
	// do not begin.
	mu sync.Mutex
}

// file returns the path of a file in the directory.
func (d *directory) file(name string) string { return filepath.Join(d.path, name) }

func (d *directory) read(name string) ([]byte, error) { return d.fs.ReadFile(d.file(name)) }

// store replaces a small file, atomically and durably.
func (d *directory) store(name string, data []byte) error {
	return vfs.WriteFileAtomically(d.fs, d.file(name), data, true)
}

// remove removes a file, if it exists.
func (d *directory) remove(name string) error { return removeIfExists(d.fs, d.file(name)) }

// sync makes the names of the files durable.
func (d *directory) sync() error { return d.fs.SyncDir(d.path) }

// fail records a write error, which all later writes return.
func (d *directory) fail(doing string, err error) error {
	if err == nil {
		return nil
	}
	wrapped := errcode.KafkaStorageError.Wrap(fmt.Errorf("%s in %s: %w", doing, d.path, err))
	if d.failed.CompareAndSwap(nil, &wrapped) {
		d.logger.Error("write failed; the log rejects further writes", "error", wrapped)
	}
	return wrapped
}

// writable returns an error if an earlier write failed or the log is closed.
func (d *directory) writable() error {
	if e := d.failed.Load(); e != nil {
		return *e
	}
	if d.closed.Load() {
		return errcode.KafkaStorageError.Wrap(fmt.Errorf("%w: %s", ErrClosed, d.path))
	}
	return nil
}

// unlessClosed runs an operation of the cleaner on files, unless the log is closed. The cleaner is the only one besides the
// writer that changes files, and once the log is deleted their names may belong to a recreated topic.
func (d *directory) unlessClosed(op func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed.Load() {
		return ErrCleaningAborted
	}
	return op()
}

func (d *directory) holds(name string, want []byte) bool {
	data, err := d.read(name)
	return err == nil && bytes.Equal(data, want)
}

// isFileFault reports whether a read failed because of one file, while the rest of the disk works.
func (d *directory) isFileFault(err error) bool {
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return true
	}
	if !isNotExist(err) && !errors.Is(err, syscall.EIO) && !errors.Is(err, syscall.EBADMSG) {
		return false
	}
	_, err = d.fs.ReadDir(d.path)
	return err == nil
}

func (d *directory) syncPath(name string) error { return syncFile(d.fs, d.file(name)) }

// syncNames syncs the small files that have changed, and the directories that lead to them and to the segments.
func (d *directory) syncNames(epochs, metadata, dir bool) error {
	if epochs {
		if err := d.syncPath(epochCheckpointName); err != nil {
			return err
		}
	}
	if metadata { // It is written when the log's directory is new, whose own name must last too.
		if err := errors.Join(d.syncPath(partitionMetadataName), d.fs.SyncDir(filepath.Dir(d.path))); err != nil {
			return err
		}
	}
	if epochs || metadata || dir {
		return d.sync()
	}
	return nil
}

// renameForDeletion deletes a file or directory at once if there is no space for its new name.
func (d *directory) renameForDeletion(from, to string) error {
	err := d.fs.Rename(from, to)
	if vfs.IsFull(err) {
		return d.fs.RemoveAll(from)
	}
	return err
}
