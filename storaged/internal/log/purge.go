package log

import (
	"bytes"
	"strconv"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/textsum"
)

// To purge is to drop a tombstone or a transaction marker. It is the one step of compaction that a copy of the log cannot make up
// for: if the copy has a record and never gets what ended it, the record stays alive there.

// purgedName is a file in the directory of a log, with Purge.Below as a decimal number. It is synced before the segments change.
// Kafka ignores it.
const purgedName = "purged-offset"

// Purge is the state of a log between two purges. It is immutable, and each purge makes a new one.
type Purge struct {
	// Below is the offset from which the log has all its tombstones and markers, or newer records of their keys. It never falls.
	Below int64
}

func (p *Purge) encode() []byte { return textsum.Add(strconv.AppendInt(nil, p.Below, 10)) }

// Purges keeps a log's Purge, in memory and in its file.
type Purges struct {
	dir  *directory
	last atomic.Pointer[Purge]
}

// Purges returns what the log has purged.
func (l *Log) Purges() *Purges { return &l.purges }

// Last returns the current state. It changes together with the segments, so a read between two calls with the same result
// belongs to that state.
func (p *Purges) Last() *Purge { return p.last.Load() }

// load assumes the worst of a log that does not say what it has purged, such as one that Kafka has compacted.
func (p *Purges) load(exists bool, cleanedTo, logEnd int64) error {
	p.last.Store(&Purge{Below: cleanedTo})
	if !exists {
		return nil
	}
	data, err := p.dir.read(purgedName)
	if err != nil {
		return err
	}
	below, err := strconv.ParseInt(strings.TrimSpace(string(data)), 10, 64)
	if err == nil {
		err = textsum.Check(data)
	}
	if err != nil || !bytes.HasSuffix(data, []byte("\n")) {
		p.dir.logger.Warn("damaged file; assuming that any tombstone may have been dropped", "file", purgedName, "error", err)
		below = logEnd
	}
	p.last.Store(&Purge{Below: below})
	return nil
}

// prepare returns the state after a purge below an offset. It must precede the change of the segments.
func (p *Purges) prepare(below int64) (*Purge, error) {
	next := &Purge{Below: max(below, p.Last().Below)}
	return next, p.dir.fail("write "+purgedName, p.dir.store(purgedName, next.encode()))
}

// publish makes a prepared state the current one. The caller holds the log's lock, under which it also changes the segments.
func (p *Purges) publish(next *Purge) { p.last.Store(next) }

// Store must precede the end of a log's first compaction. Without its file, the log would later assume that the
// compaction had purged. Writer only.
func (p *Purges) Store() error {
	if err := p.dir.writable(); err != nil {
		return err
	}
	_, err := p.prepare(0)
	return err
}

// Inherit records that the log is a copy of one that may have purged below an offset. Writer only.
func (p *Purges) Inherit(below int64) error {
	if below <= p.Last().Below {
		return nil
	}
	next, err := p.prepare(below)
	if err == nil {
		p.last.Store(next)
	}
	return err
}

// CompactedEnd looks for signs of compaction in batches that a follower is about to append: a batch with fewer records than offsets, or a
// gap between two batches. It returns the offset after the last such place, or 0 if there is none. Writer only.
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
