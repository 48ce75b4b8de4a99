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

// directory is a partition's directory on disk, through which the parts of a Log read and write their small files. It also has the one
// state that they all share: whether the log may still be written to. That ends with the first write error, or when the log is closed. It
// is safe for concurrent use.
type directory struct {
	path   string
	fs     vfs.FS
	logger *slog.Logger

	// failed is the first write error. After it nothing more is written, since the files may not match the in-memory state.
	failed atomic.Pointer[error]
	closed atomic.Bool
	// mu keeps Log.Delete from renaming the directory while the cleaner changes a file in it, or a producer snapshot is written. Delete
	// sets closed before it takes mu, and the cleaner and the snapshot's writer look at closed after they have taken mu. So each of them
	// either finishes before the renaming, or does not begin.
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

// fail turns a write error into a KAFKA_STORAGE_ERROR and returns that. The first such error is recorded, and all later writes return it.
// A nil err changes nothing and gives nil, so callers wrap a whole operation: return d.fail("write x", d.store(...)).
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

// unlessClosed runs a file operation of the cleaner, unless the log is closed. The cleaner runs beside the log's writer, so it may still
// be at work when the log is deleted. The same paths may then belong to a recreated topic of the same name.
func (d *directory) unlessClosed(op func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed.Load() {
		return ErrCleaningAborted
	}
	return op()
}

// holds reports whether a file can be read and has exactly these contents.
func (d *directory) holds(name string, want []byte) bool {
	data, err := d.read(name)
	return err == nil && bytes.Equal(data, want)
}

// isFileFault reports whether a read failed because of one file, while the rest of the disk works. Callers then treat that file as
// damaged, and not the disk as failed.
//
// A file that ends too early is such a fault. A missing file, an I/O error or a file system's checksum error (EBADMSG) could also mean
// that the whole disk is gone, so these count only if the directory can still be listed.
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

// syncNames makes durable what a sync of the segments' contents does not cover. The arguments say what has changed since the last sync:
// the leader epoch checkpoint, partition.metadata, and the names of the directory's files.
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

// renameForDeletion gives a file or directory the name under which it waits for its deletion. On a full disk even a rename can fail, and
// it is then deleted at once.
func (d *directory) renameForDeletion(from, to string) error {
	err := d.fs.Rename(from, to)
	if vfs.IsFull(err) {
		return d.fs.RemoveAll(from)
	}
	return err
}
