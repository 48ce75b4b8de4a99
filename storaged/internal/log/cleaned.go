package log

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/segmentindex"
)

// CleanedSegment is a segment that the cleaner is writing, in files with the suffix .cleaned.
//
// A crash at any time leaves one of these states, which load repairs:
//
//  1. .cleaned files: they are removed, nothing has happened.
//  2. some .swap and some .cleaned files of one set: the .swap files from the lowest .cleaned offset on are removed. The files
//     are renamed from the highest offset down, so no part of a set is ever mistaken for the whole.
//  3. only .swap files: the set is complete. It replaces the segments in its offset range.
type CleanedSegment struct {
	segmentindex.Builder
	cleaning *Cleaning
	file     vfs.File
	buf      *bufio.Writer
	size     int64 // in the file and in buf
	end      int64
}

// NewSegment starts a new segment. bufferBytes is the size of the write buffer.
func (c *Cleaning) NewSegment(base int64, bufferBytes int) (*CleanedSegment, error) {
	s := &CleanedSegment{Builder: segmentindex.NewBuilder(base), cleaning: c, end: base}
	if err := s.remove(); err != nil {
		return nil, err
	}
	err := s.modify("create", func() (err error) {
		s.file, err = c.log.dir.fs.OpenFile(s.path(logSuffix), os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o644)
		return err
	})
	if err != nil {
		return nil, err
	}
	s.buf = bufio.NewWriterSize(io.NewOffsetWriter(s.file, 0), bufferBytes)
	c.written = append(c.written, s)
	return s, nil
}

func (s *CleanedSegment) path(suffix string) string {
	return segmentPath(s.cleaning.log.dir.path, s.Base, suffix) + cleanedSuffix
}

func (s *CleanedSegment) modify(doing string, op func() error) error {
	l := s.cleaning.log
	return l.dir.unlessClosed(func() error {
		if err := op(); err != nil {
			return errcode.KafkaStorageError.Wrap(fmt.Errorf("%s cleaned segment %d of %s: %w", doing, s.Base, l.dir.path, err))
		}
		return nil
	})
}

// Fits reports whether a batch can be added: indexes store positions and relative offsets in 31 bits.
func (s *CleanedSegment) Fits(size int, lastOffset int64) bool {
	return s.size == 0 || s.size+int64(size) <= maxSegmentBytes && lastOffset-s.Base <= maxSegmentBytes
}

// Append writes a batch, preserving its offsets. It does not retain the bytes.
func (s *CleanedSegment) Append(batch []byte) error {
	h := header(batch)
	if h.BaseOffset() < s.end {
		return fmt.Errorf("cleaned segment %d ends at %d, and gets %s", s.Base, s.end, h)
	}
	s.AddBatch(h, s.size, s.cleaning.config.IndexIntervalBytes)
	s.size += int64(len(batch))
	s.end = h.NextOffset()
	return s.modify("write", func() error {
		_, err := s.buf.Write(batch)
		return err
	})
}

// AppendAborted records a transaction whose marker has been appended, and that still has records.
func (s *CleanedSegment) AppendAborted(t segmentindex.AbortedTxn) { s.Aborted = append(s.Aborted, t) }

// Finish syncs the segment and sets its modification time, which should be that of the newest source.
func (s *CleanedSegment) Finish(modified time.Time) error {
	if err := s.modify("write", s.buf.Flush); err != nil {
		return err
	}
	s.AddTime()
	s.buf = nil
	return s.modify("finish", func() error { return s.persist(modified) })
}

func (s *CleanedSegment) persist(modified time.Time) error {
	fsys := s.cleaning.log.dir.fs
	err := errors.Join(s.file.Sync(), s.file.Close())
	s.file = nil
	if err == nil {
		err = fsys.Chtimes(s.path(logSuffix), modified)
	}
	for _, x := range []struct {
		suffix string
		data   []byte
	}{{indexSuffix, s.Offsets}, {timeIndexSuffix, s.Times}, {txnIndexSuffix, segmentindex.EncodeAborted(s.Aborted...)}} {
		if err == nil && (x.suffix != txnIndexSuffix || len(x.data) > 0) {
			err = writeSynced(fsys, s.path(x.suffix), x.data)
		}
	}
	return err
}

func writeSynced(fsys vfs.FS, path string, data []byte) error {
	return withFile(fsys, path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, func(f vfs.File) error {
		if len(data) > 0 {
			if _, err := f.WriteAt(data, 0); err != nil {
				return err
			}
		}
		return f.Sync()
	})
}

// remove deletes the files. Those of a closed log go with its directory, or when it is next opened.
func (s *CleanedSegment) remove() error {
	if s.file != nil {
		_ = s.file.Close() // Its contents are being discarded.
		s.file = nil
	}
	return s.modify("remove", func() (err error) {
		for _, suffix := range segmentSuffixes {
			err = errors.Join(err, removeIfExists(s.cleaning.log.dir.fs, s.path(suffix)))
		}
		return err
	})
}

// segmentSuffixes are the suffixes of a segment's files.
var segmentSuffixes = []string{logSuffix, indexSuffix, timeIndexSuffix, txnIndexSuffix, unflushedSuffix}

// Replace swaps the finished segments in for a run of sources, whose files are renamed now and removed after
// file.delete.delay.ms. If the log no longer has those sources, it changes nothing and returns ErrCleaningAborted. Writer
// only.
func (c *Cleaning) Replace(first, count int) error {
	l := c.log
	if err := c.Alive(); err != nil {
		return err
	}
	old := make([]*segment, count)
	for i := range old {
		old[i] = c.sources[first+i].segment
	}
	at := slices.Index(l.segments, old[0])
	if at < 0 || at+count >= len(l.segments) || !slices.Equal(l.segments[at:at+count], old) {
		return ErrCleaningAborted
	}
	if err := l.snapshots.finish(); err != nil {
		return l.dir.fail("write a producer snapshot", err)
	}
	fresh := make([]*segment, len(c.written))
	for i, w := range c.written {
		fresh[i] = w.segment(old[count-1])
	}
	purge := l.purges.Last()
	if c.purgedBelow > 0 {
		var err error
		purge, err = l.purges.prepare(c.purgedBelow)
		if err != nil {
			return err
		}
	}
	l.names.Lock()
	defer l.names.Unlock()
	if err := c.swap(old); err != nil {
		return l.dir.fail("replace segments by cleaned ones", err)
	}
	c.written = nil
	c.purgedBelow = 0
	l.mu.Lock()
	l.purges.publish(purge)
	l.changes++
	l.dirDirty = true
	l.segments = slices.Concat(l.segments[:at], fresh, l.segments[at+count:])
	l.mu.Unlock()
	releaseAll(old)
	return l.dir.fail("remove producer snapshots", l.snapshots.remove(func(o int64) bool {
		return slices.ContainsFunc(old, func(s *segment) bool { return s.base == o }) &&
			!slices.ContainsFunc(fresh, func(s *segment) bool { return s.base == o })
	}))
}

// swap renames the files in two steps, syncing in between: the old files must not be removed before the new names are durable.
func (c *Cleaning) swap(old []*segment) error {
	l := c.log
	for _, w := range slices.Backward(c.written) {
		for _, suffix := range segmentSuffixes {
			from := w.path(suffix)
			if err := renameIfExists(l.dir.fs, from, strings.TrimSuffix(from, cleanedSuffix)+swapSuffix); err != nil {
				return err
			}
		}
	}
	if err := l.dir.sync(); err != nil {
		return err
	}
	leave(old)
	l.passToHold(old)
	if err := l.removeFiles(old, true); err != nil {
		return err
	}
	for _, w := range c.written {
		for _, suffix := range segmentSuffixes {
			to := segmentPath(l.dir.path, w.Base, suffix)
			if err := renameIfExists(l.dir.fs, to+swapSuffix, to); err != nil {
				return err
			}
		}
	}
	return nil
}

func renameIfExists(fsys vfs.FS, from, to string) error {
	if err := fsys.Rename(from, to); err != nil && !isNotExist(err) {
		return fmt.Errorf("rename %s: %w", filepath.Base(from), err)
	}
	return nil
}

// segment returns the finished segment in the log's representation. Its files are opened on demand.
func (s *CleanedSegment) segment(last *segment) *segment {
	l := s.cleaning.log
	out := newSegment(l.dir.path, s.Base, last.created)
	out.size = s.size
	out.jitterMs = last.jitterMs
	out.aborted = s.Aborted
	return out
}
