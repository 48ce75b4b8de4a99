package kraftlog

import (
	"bufio"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// snapshotBatchBytes is the target size of a snapshot's batches.
const snapshotBatchBytes = 64 << 10

// upkeep takes a snapshot when one is due and applies retention.
func (c *Copy) upkeep(image *metadata.Image, now time.Time) error {
	due := c.grown >= c.SnapshotBytes || c.grown > 0 && c.SnapshotInterval > 0 && now.Sub(c.snapshotted) >= c.SnapshotInterval
	// The image may be ahead of the copy, in which case we retry once the copy catches up, or behind it during a transaction.
	if due && image.Offset()+1 <= c.next && image.Offset() >= 0 {
		if err := c.snapshot(image, now); err != nil {
			return err
		}
	}
	return c.clean(now)
}

// snapshot stores an image; its name appears when all of it is on disk.
func (c *Copy) snapshot(image *metadata.Image, now time.Time) error {
	s := snapshot{end: image.Offset() + 1, epoch: image.Epoch(), made: now}
	if s.end == 0 {
		// An empty log needs no snapshot; its first batch starts a segment.
		c.next = 0
		c.epochs = nil
		c.grown = 0
		c.snapshotted = now
		return nil
	}
	if n := len(c.snapshots); n > 0 && c.snapshots[n-1].end >= s.end {
		c.grown = 0
		c.snapshotted = now
		return nil
	}
	path := filepath.Join(c.Dir, snapshotName(s.end, s.epoch))
	bytes, err := c.writeSnapshot(path+partialSuffix, image, c.lastTimestampMs, now)
	if err != nil {
		return errors.Join(err, os.Remove(path+partialSuffix))
	}
	if err := os.Rename(path+partialSuffix, path); err != nil {
		return err
	}
	s.bytes = bytes
	c.snapshots = append(c.snapshots, s)
	c.grown = 0
	c.snapshotted = now
	if len(c.segments) == 0 {
		c.next = s.end
		c.epochs = []kafka.EpochStart{{Epoch: s.epoch, StartOffset: s.end}}
		return c.storeEpochs()
	}
	return nil
}

// writeSnapshot writes the file of a snapshot and returns its size.
func (c *Copy) writeSnapshot(path string, image *metadata.Image, lastTimestampMs int64, now time.Time) (int64, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return 0, err
	}
	w := &snapshotWriter{w: bufio.NewWriterSize(f, 1<<20), epoch: image.Epoch(), nowMs: now.UnixMilli()}
	w.control(recordbatch.SnapshotHeader, snapshotHeader(lastTimestampMs))
	for r := range image.Records() {
		if hasPlace(r) {
			w.record(metarecord.Encode(r))
		}
	}
	w.flush()
	w.control(recordbatch.SnapshotFooter, snapshotFooter())
	return w.bytes, errors.Join(w.err, w.w.Flush(), c.sync(f), f.Close())
}

// snapshotWriter groups records into batches; after the first error it does nothing.
type snapshotWriter struct {
	w       *bufio.Writer
	builder *recordbatch.Builder
	epoch   int32
	nowMs   int64
	offset  int64
	bytes   int64
	err     error
}

func (w *snapshotWriter) control(kind recordbatch.ControlType, value []byte) {
	raw, err := controlBatch(w.offset, w.epoch, w.nowMs, kind, value)
	w.write(raw, err, 1)
}

func (w *snapshotWriter) record(frame []byte) {
	if w.builder == nil {
		o := recordbatch.NewOptions()
		o.BaseOffset = w.offset
		o.LeaderEpoch = w.epoch
		w.builder = recordbatch.NewBuilder(nil, o)
	}
	w.builder.Append(w.nowMs, nil, frame)
	if w.builder.Size() >= snapshotBatchBytes {
		w.flush()
	}
}

func (w *snapshotWriter) flush() {
	if w.builder == nil {
		return
	}
	raw, err := w.builder.Build()
	w.write(raw, err, w.builder.Count())
	w.builder = nil
}

func (w *snapshotWriter) write(raw []byte, err error, records int) {
	if w.err == nil && err == nil {
		_, err = w.w.Write(raw)
	}
	w.err = errors.Join(w.err, err)
	w.offset += int64(records)
	w.bytes += int64(len(raw))
}

// clean deletes the oldest snapshots while the retention size or time is exceeded, then the segments covered by the oldest
// remaining snapshot. It always keeps one snapshot.
func (c *Copy) clean(now time.Time) error {
	total := int64(0)
	for _, s := range c.segments {
		total += s.bytes
	}
	for _, s := range c.snapshots {
		total += s.bytes
	}
	for len(c.snapshots) > 1 {
		oldest := c.snapshots[0]
		tooMuch := c.RetentionBytes >= 0 && total > c.RetentionBytes
		tooOld := c.Retention >= 0 && now.Sub(oldest.made) > c.Retention
		if !tooMuch && !tooOld {
			return nil
		}
		if err := os.Remove(filepath.Join(c.Dir, snapshotName(oldest.end, oldest.epoch))); err != nil {
			return err
		}
		c.snapshots = c.snapshots[1:]
		total -= oldest.bytes
		freed, err := c.dropSegments(c.snapshots[0].end)
		if err != nil {
			return err
		}
		total -= freed
	}
	return nil
}

// dropSegments removes the closed segments that end at or before an offset.
func (c *Copy) dropSegments(below int64) (freed int64, err error) {
	for len(c.segments) > 1 && c.segments[1].base <= below {
		if err := os.Remove(filepath.Join(c.Dir, segmentName(c.segments[0].base))); err != nil {
			return freed, err
		}
		freed += c.segments[0].bytes
		c.segments = c.segments[1:]
	}
	if freed == 0 {
		return 0, nil
	}
	first := c.segments[0].base
	for len(c.epochs) > 1 && c.epochs[1].StartOffset <= first {
		c.epochs = c.epochs[1:]
	}
	c.epochs[0].StartOffset = max(c.epochs[0].StartOffset, first)
	return freed, c.storeEpochs()
}

// ReadSnapshot returns a part of a snapshot's file and its total size; ok reports whether the snapshot exists. A position
// outside the file returns no bytes.
func ReadSnapshot(dir string, end int64, epoch int32, position int64, maxBytes int) (part []byte, size int64, ok bool, err error) {
	f, err := os.Open(filepath.Join(dir, snapshotName(end, epoch)))
	if errors.Is(err, fs.ErrNotExist) || end < 0 || epoch < 0 {
		return nil, 0, false, nil
	}
	if err != nil {
		return nil, 0, false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return nil, 0, false, err
	}
	if position < 0 || position >= info.Size() {
		return nil, info.Size(), true, nil
	}
	part = make([]byte, min(int64(max(maxBytes, 0)), info.Size()-position))
	_, err = f.ReadAt(part, position)
	return part, info.Size(), true, err
}
