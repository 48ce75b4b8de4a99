package log

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"chancery.example/chancery.git/services/kafka/segmentindex"
)

// This file verifies one segment, for the scrubber and before an upload. It reads each batch, and compares the three indexes with the
// batches. It changes nothing.

// Findings is what Check has found in a segment.
type Findings struct {
	BaseOffset, EndOffset int64
	Active                bool
	// Damage lists the parts that cannot be read, in order.
	Damage []Damage
	// IndexFault says what is wrong with the indexes of a segment whose records are intact; empty for nothing.
	IndexFault string
	// OffsetsInDoubt means that the fault may be a base offset that has moved within a gap which compaction left.
	OffsetsInDoubt bool
}

// Intact reports whether there is nothing to repair.
func (v *Findings) Intact() bool { return len(v.Damage) == 0 && v.IndexFault == "" }

// Check reads the segment that holds an offset, or the first one, and its indexes. pace is called with the size of each batch, and
// ends the check with its error. ErrNoSegment means that the log ends before the offset, or that the segment has changed meanwhile.
// It is safe for concurrent use.
func (l *Log) Check(offset int64, pace func(bytes int) error) (*Findings, error) {
	l.mu.RLock()
	v, ok := l.viewOf(offset)
	cuts := l.cuts
	l.mu.RUnlock()
	if !ok {
		return nil, fmt.Errorf("%w: at offset %d in %s", ErrNoSegment, offset, l.dir.path)
	}
	defer v.close()
	verdict, err := v.check(pace, func(header) {})
	l.mu.RLock()
	changed := l.cuts != cuts || v.segment.leaving.Load() || l.dir.closed.Load()
	l.mu.RUnlock()
	if changed {
		return nil, fmt.Errorf("%w: segment %d of %s was truncated, replaced or deleted", ErrNoSegment, v.segment.base, l.dir.path)
	}
	if err != nil {
		return nil, err
	}
	return verdict, nil
}

// check shows each intact batch to visit.
func (v *segmentView) check(pace func(bytes int) error, visit func(batch header)) (*Findings, error) {
	l := v.log
	s := v.segment
	verdict := &Findings{BaseOffset: s.base, EndOffset: v.end, Active: v.active}
	// The log's own descriptor would go on reading a file that was removed or replaced.
	file, err := l.dir.fs.OpenFile(s.path(logSuffix), os.O_RDONLY, 0)
	if err != nil {
		return verdict, verdict.note(v.missingFile(err))
	}
	defer func() { _ = file.Close() }() // read-only
	w := v.walk(file, 0)
	defer w.close()
	indexes, err := l.newIndexCheck(s, v.active)
	if err != nil {
		return nil, err
	}
	for {
		position := w.position
		batch, err := w.step(0)
		if err == nil && batch == nil {
			break
		}
		readErr := verdict.note(err)
		paceErr := pace(int(w.position - position))
		if err := cmp.Or(readErr, paceErr); err != nil {
			return nil, err
		}
		if batch != nil {
			indexes.batch(batch, position)
			visit(batch)
		}
	}
	if len(verdict.Damage) == 0 {
		verdict.IndexFault = indexes.finish()
		verdict.OffsetsInDoubt = w.compacted && indexes.offsetsDiffer
	}
	return verdict, nil
}

// note records damage, and returns any other error.
func (v *Findings) note(err error) error {
	if d, ok := errors.AsType[*Damage](err); ok {
		v.Damage = append(v.Damage, *d)
		return nil
	}
	return err
}

// indexCheck walks a segment's indexes along with its batches. It accepts whatever Kafka writes, which may index a group of batches.
type indexCheck struct {
	segment *segment
	// active means that the files may lag behind the batches, or be ahead of them.
	active bool
	// offsets, times and aborted are the entries that no batch has matched yet.
	offsets, times []byte
	aborted        []segmentindex.AbortedTxn
	transactions   *transactions
	maxTime        int64
	lastTime       int64
	// unindexed counts the batches since the last offset entry that should have had one.
	unindexed           int
	lastEntry, interval int64
	fault               string
	offsetsDiffer       bool
}

// maxUnindexed is how many offset entries may be missing at the end of an index. Each restart delays one.
const maxUnindexed = 8

func (l *Log) newIndexCheck(s *segment, active bool) (*indexCheck, error) {
	c := &indexCheck{segment: s, transactions: l.transactionsAt(s), maxTime: -1, lastTime: -1, interval: int64(l.Config().IndexIntervalBytes)}
	c.active = active
	var txns []byte
	for _, x := range []struct {
		suffix     string
		into       *[]byte
		entryBytes int
	}{{indexSuffix, &c.offsets, offsetEntryBytes}, {timeIndexSuffix, &c.times, timeEntryBytes}, {txnIndexSuffix, &txns, segmentindex.AbortedTxnBytes}} {
		data, err := l.dir.fs.ReadFile(s.path(x.suffix))
		switch {
		case isNotExist(err) && (active || x.suffix == txnIndexSuffix):
		case err != nil && !l.dir.isFileFault(err):
			return nil, err
		case err != nil:
			c.fail(x.suffix, "cannot be read: %v", err)
		case len(data)%x.entryBytes != 0 && !active:
			c.fail(x.suffix, "ends in a part of an entry")
		default:
			*x.into = data[:len(data)-len(data)%x.entryBytes]
		}
	}
	var err error
	c.aborted, err = parseAbortedTxns(txns, s.base)
	if err != nil {
		c.fail(txnIndexSuffix, "%v", err)
	}
	return c, nil
}

func (c *indexCheck) fail(suffix, format string, args ...any) {
	if c.fault == "" {
		c.fault = c.segment.path(suffix) + " " + fmt.Sprintf(format, args...)
	}
}

func (c *indexCheck) batch(batch header, position int64) {
	if c.fault != "" {
		return
	}
	c.checkOffsets(batch, position)
	c.checkTimes(batch)
	c.checkTransactions(batch)
}

// checkOffsets matches the next offset entry with a batch. An entry must point at the start of a batch, and have the last offset of that
// batch or of a later one.
func (c *indexCheck) checkOffsets(h header, position int64) {
	if len(c.offsets) == 0 {
		if position-c.lastEntry > c.interval {
			c.unindexed++
			c.lastEntry = position
		}
		return
	}
	offset := c.segment.base + entryOffset(c.offsets)
	at := entryPosition(c.offsets)
	if at == position {
		c.lastEntry = at
	}
	switch {
	case at <= position && at != c.lastEntry:
		c.fail(indexSuffix, "points at byte %d, where no batch begins", at)
	case at <= position && offset == h.LastOffset():
		c.offsets = c.offsets[offsetEntryBytes:]
	case offset <= h.LastOffset():
		c.fail(indexSuffix, "has offset %d at byte %d, but the batch at byte %d ends with offset %d", offset, at, position, h.LastOffset())
		c.offsetsDiffer = true
	}
}

// checkTimes matches the time entries up to a batch. Each must have the largest timestamp so far, and a larger one than the entry before.
func (c *indexCheck) checkTimes(h header) {
	c.maxTime = max(c.maxTime, segmentindex.NewestIn(h))
	for ; len(c.times) > 0 && c.segment.base+entryTimeOffset(c.times) <= h.LastOffset(); c.times = c.times[timeEntryBytes:] {
		offset := c.segment.base + entryTimeOffset(c.times)
		t := entryTime(c.times)
		if t != c.maxTime || t <= c.lastTime || offset < h.BaseOffset() {
			c.fail(timeIndexSuffix, "has timestamp %d at offset %d, but the records up to offset %d have %d", t, offset, h.LastOffset(), c.maxTime)
		}
		c.lastTime = t
	}
}

func (c *indexCheck) checkTransactions(batch header) {
	end, isMarker := c.transactions.take(batch)
	if !isMarker {
		return
	}
	switch listed := len(c.aborted) > 0 && c.aborted[0].Last == end.Last; {
	case listed && end.fits(c.aborted[0]):
		c.aborted = c.aborted[1:]
	case listed:
		c.fail(txnIndexSuffix, "is wrong about the transaction that ends at offset %d", end.Last)
	case end.surelyNeedsEntry():
		c.fail(txnIndexSuffix, "lacks the transaction that is aborted at offset %d", end.Last)
	}
}

// finish returns the first fault.
func (c *indexCheck) finish() string {
	switch {
	case c.active:
	case len(c.offsets) > 0:
		c.offsetsDiffer = c.offsetsDiffer || c.fault == ""
		c.fail(indexSuffix, "points beyond the segment")
	case c.unindexed > maxUnindexed:
		c.fail(indexSuffix, "ends early")
	case len(c.times) > 0:
		c.fail(timeIndexSuffix, "points beyond the segment")
	case c.lastTime != c.maxTime:
		c.fail(timeIndexSuffix, "lacks the largest timestamp, %d", c.maxTime)
	case len(c.aborted) > 0:
		c.fail(txnIndexSuffix, "has a transaction without a marker at offset %d", c.aborted[0].Last)
	}
	return c.fault
}
