package compare

import (
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// This file checks that two compacted logs restore the same keys and values. They were compacted at different times, so their records differ. The
// check merges both logs by offset, and looks at each key's last committed record. That record must be in both logs, or be a tombstone.
//
// For example, both logs had k=1 at offset 10. The source wrote a tombstone for k at 20, and compacted both records away before the tombstone was
// copied. The last record of k is now the one at 10, which is "one-sided": only the mirror has it. So the logs differ.

const (
	// maxOneSidedKeys bounds the memory of one comparison. With more keys, the logs are read several times, each time for one range of the keys'
	// hashes.
	maxOneSidedKeys = 1 << 19
	// maxUndecided bounds the records that wait behind an open transaction.
	maxUndecided = 1 << 20
	// pollInterval is how often the local end is looked at while a comparison waits for the copying.
	pollInterval = 100 * time.Millisecond
)

// Keys reads the offsets that both logs cover, and describes a record by which they restore different keys or values. The text is empty if there
// is none. It waits for the copying, because only a record that is not here yet may explain what the source has removed.
func (p *Pair) Keys(ctx context.Context) (difference string, err error) {
	err = p.retryAfterDeletions(ctx, func() error {
		difference, err = p.keys(ctx, maxOneSidedKeys)
		return err
	})
	return difference, err
}

func (p *Pair) keys(ctx context.Context, limit int) (string, error) {
	seed := maphash.MakeSeed()
	for first := uint64(0); ; {
		t := &table{seed: seed, first: first, last: math.MaxUint64, limit: limit, oneSided: map[uint64]entry{}, open: map[int64]*outcome{}}
		if err := p.fill(ctx, t); err != nil {
			return "", err
		}
		if difference := t.difference(); difference != "" || t.last == math.MaxUint64 {
			return difference, nil
		}
		first = t.last + 1
	}
}

// fill reads both logs into a table, in two stretches. The first goes up to the local high watermark, and is judged. A record that the source
// lacks there may have been replaced by a newer one that is not copied yet. So the second stretch goes on to the source's end.
func (p *Pair) fill(ctx context.Context, t *table) error {
	log, err := p.Local.Describe(ctx)
	if err != nil {
		return err
	}
	start, _, err := p.Source.Bounds(ctx)
	if err != nil {
		return err
	}
	start = max(start, log.GetStartOffset(), p.SkippedBelow)
	t.judgedBelow = log.GetHighWatermark()
	if err := p.merge(ctx, start, t.judgedBelow, t); err != nil {
		return err
	}
	// Whatever has replaced a record that was found missing is below the end that the source has now.
	_, end, err := p.Source.Bounds(ctx)
	if err != nil {
		return err
	}
	if _, err := p.awaitCopy(ctx, end); err != nil {
		return err
	}
	return p.merge(ctx, max(start, t.judgedBelow), end, t)
}

// awaitCopy returns the local high watermark once it has reached an offset, or the last one that it saw with an error.
func (p *Pair) awaitCopy(ctx context.Context, offset int64) (reached int64, err error) {
	for {
		log, err := p.Local.Describe(ctx)
		if err != nil {
			return reached, err
		}
		reached = log.GetHighWatermark()
		if reached >= offset {
			return reached, nil
		}
		if err := lifecycle.Sleep(ctx, pollInterval); err != nil {
			return reached, err
		}
	}
}

// merge gives a table the records of both logs in a range of offsets, in order.
func (p *Pair) merge(ctx context.Context, from, to int64, t *table) error {
	here, there := p.cursors(verifyBytes)
	for from < to {
		a, b, err := both(ctx, here, there, from)
		if err != nil {
			return err
		}
		end := spanEnd(a, b, to)
		local := p.records(a, from, end)
		remote := p.records(b, from, end)
		for offset := min(local.offset, remote.offset); offset < end; offset = min(local.offset, remote.offset) {
			e := entry{offset: offset, here: local.offset == offset, there: remote.offset == offset}
			if e.here {
				t.add(e, a, local.all.Record())
				local.next()
			} else {
				t.add(e, b, remote.all.Record())
			}
			if e.there {
				remote.next()
			}
		}
		if err := unreadable(from, local, remote); err != nil {
			return err
		}
		from = end
	}
	return nil
}

// entry is a record in the union of both logs.
type entry struct {
	offset                 int64
	key                    uint64
	here, there, tombstone bool
	// outcome is nil outside transactions.
	outcome *outcome
}

// outcome is shared by the records of one transaction in one partition.
type outcome struct{ ended, committed bool }

// table has the keys whose last committed record is a value that only one log has.
type table struct {
	seed maphash.Seed
	// The table takes only the keys whose hash is from first to last. shrink halves that range until oneSided has at most limit keys.
	first, last uint64
	limit       int
	oneSided    map[uint64]entry
	// A record at or above judgedBelow is never a difference itself. It can only clear an earlier record of its key.
	judgedBelow int64
	// undecided queues the records from the first one whose transaction is still open. open has the open transactions by producer id.
	undecided []entry
	open      map[int64]*outcome
	// unended is a record that only one log has, and whose transaction has no marker.
	unended *entry
}

func (t *table) add(e entry, h recordbatch.Header, r *recordbatch.Record) {
	producer := h.ProducerID()
	if h.IsControl() {
		marker, err := recordbatch.ParseEndTxnMarker(r)
		if o := t.open[producer]; o != nil && err == nil {
			o.ended = true
			o.committed = marker.Type == recordbatch.Commit
			delete(t.open, producer)
		}
	} else if r.Key != nil {
		if h.IsTransactional() {
			if t.open[producer] == nil {
				t.open[producer] = new(outcome)
			}
			e.outcome = t.open[producer]
		}
		e.key = maphash.Bytes(t.seed, r.Key)
		e.tombstone = r.Value == nil
		t.undecided = append(t.undecided, e)
	}
	t.decide(maxUndecided)
}

// decide applies the queued records to oneSided, in order. It stops at a record of an open transaction, whose outcome is not known yet, unless
// more than keep records are queued.
func (t *table) decide(keep int) {
	for ; len(t.undecided) > 0; t.undecided = t.undecided[1:] {
		e := t.undecided[0]
		oneSided := e.here != e.there && e.offset < t.judgedBelow
		switch open := e.outcome != nil && !e.outcome.ended; {
		case open && len(t.undecided) <= keep:
			return
		case open && oneSided: // Compaction never touches an open transaction, so its marker was missed.
			t.unended = new(e)
		case e.outcome != nil && !e.outcome.committed, e.key < t.first, e.key > t.last: // It is not committed, or is left to another pass.
		case oneSided && !e.tombstone:
			t.oneSided[e.key] = e
			t.shrink()
		default:
			delete(t.oneSided, e.key)
		}
	}
}

func (t *table) shrink() {
	for len(t.oneSided) > t.limit {
		t.last = t.first + (t.last-t.first)/2
		maps.DeleteFunc(t.oneSided, func(key uint64, _ entry) bool { return key > t.last })
	}
}

func (t *table) difference() string {
	t.decide(0)
	if t.unended != nil {
		return fmt.Sprintf("the transaction of the record at offset %d has lost its marker", t.unended.offset)
	}
	oldest := entry{offset: math.MaxInt64}
	for _, e := range t.oneSided {
		if e.offset < oldest.offset {
			oldest = e
		}
	}
	switch {
	case oldest.here:
		return fmt.Sprintf("the source has deleted the key of the record at offset %d", oldest.offset)
	case oldest.there:
		return fmt.Sprintf("the source's record at offset %d is the last of its key, and is not here", oldest.offset)
	}
	return ""
}
