package log

import (
	"bytes"
	"cmp"
	"path/filepath"
	"strconv"
	"strings"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/lib/vfs"
	"chancery.example/chancery.git/storaged/internal/textsum"
)

// To purge is to drop a tombstone or a transaction marker. It is the one step of compaction that a copy of the log cannot make up
// for: if the copy has a record and never gets what ended it, the record stays alive there.

// purgedName is a file in the directory of a log, with Purge.Below as a decimal number. Kafka ignores it.
const purgedName = "purged-offset"

// Purge is the state of a log between two purges. It is immutable, and each purge makes a new one.
type Purge struct {
	// Below is the offset from which the log has all its tombstones and markers, or newer records of their keys. It never falls.
	Below int64
}

func (p *Purge) encode() []byte { return textsum.Add(strconv.AppendInt(nil, p.Below, 10)) }

// LastPurge returns the current state. It changes together with the segments, so a read between two calls with the same result
// belongs to that state.
func (l *Log) LastPurge() *Purge { return l.purge.Load() }

// loadPurge assumes the worst of a log that does not say what it has purged, such as one that Kafka has compacted.
func (l *Log) loadPurge(exists bool) error {
	l.purge.Store(&Purge{Below: l.cleanedTo})
	if !exists {
		return nil
	}
	data, err := l.fs.ReadFile(filepath.Join(l.dir, purgedName))
	if err != nil {
		return err
	}
	below, err := strconv.ParseInt(strings.TrimSpace(string(data)), 10, 64)
	if err = cmp.Or(err, textsum.Check(data)); err != nil || !bytes.HasSuffix(data, []byte("\n")) {
		l.logger.Warn("damaged file; assuming that any tombstone may have been dropped", "file", purgedName, "error", err)
		below = l.logEnd
	}
	l.purge.Store(&Purge{Below: below})
	return nil
}

// preparePurge returns the state after a purge below an offset. It must precede the change of the segments.
func (l *Log) preparePurge(below int64) (*Purge, error) {
	next := &Purge{Below: max(below, l.LastPurge().Below)}
	return next, l.fail("write "+purgedName, vfs.WriteFileAtomically(l.fs, filepath.Join(l.dir, purgedName), next.encode(), true))
}

// StorePurge must precede the end of a log's first compaction. Without its file, the log would later assume that the
// compaction had purged. Writer only.
func (l *Log) StorePurge() error {
	if err := l.writable(); err != nil {
		return err
	}
	_, err := l.preparePurge(0)
	return err
}

// InheritPurge records that the log is a copy of one that may have purged below an offset. Writer only.
func (l *Log) InheritPurge(below int64) error {
	if below <= l.LastPurge().Below {
		return nil
	}
	next, err := l.preparePurge(below)
	if err == nil {
		l.purge.Store(next)
	}
	return err
}

// CompactedEnd returns the offset below which batches that are about to be appended lack records, or 0 if they lack none. Writer only.
func (l *Log) CompactedEnd(records mem.BufferSlice) (end int64) {
	next := l.logEnd
	for it := recordbatch.IterateBuffers(records); it.Next(); next = it.Header().NextOffset() {
		switch h := it.Header(); {
		case h.Count() <= h.LastOffsetDelta() && (l.config.CleanupCompact || !isFiller(h)):
			end = h.NextOffset()
		case h.BaseOffset() > next:
			end = h.BaseOffset()
		}
	}
	return end
}

// Purged records that the segments being written leave out a tombstone or a marker.
func (c *Cleaning) Purged(offset int64) { c.purgedBelow = max(c.purgedBelow, offset+1) }
