package compaction

import (
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
)

// Rules are what the second phase depends on beside the records.
type Rules struct {
	NowMs, DeleteRetentionMs int64
	// PurgeLimit is the offset from which tombstones and markers stay whatever their delete horizon.
	PurgeLimit int64
	// MarkersExpireMs stands in for NowMs when a marker's delete horizon is judged.
	MarkersExpireMs int64
	// KeepsKeyless retains records without a key.
	KeepsKeyless bool
	// KeepsHeader, if set, reports whether a batch's header stays even if no record does.
	KeepsHeader func(recordbatch.Header) bool
}

// Kept is what is left of a batch.
type Kept struct {
	recordbatch.Filtered
	// Aborted is set for an abort marker that stays, and has an entry in the transaction index. HasRecords means that the pass has
	// seen records of that transaction.
	Aborted    *segmentindex.AbortedTxn
	HasRecords bool
	// PurgedBelow is the offset after the last tombstone or marker that was dropped; 0 for none.
	PurgedBelow int64
	// HasTombstones is set if tombstones stay in the deduplicated range.
	HasTombstones bool
}

// Enter begins the second phase for a segment. Segments must come in order.
func (p *Pass) Enter(segment int) {
	s := p.Segments[segment]
	p.txns.enter(s)
	p.txns.expect(p.Log.Aborted(s.Base, s.End))
	if segment < len(p.firstRanks) {
		p.rank = p.firstRanks[segment]
	}
}

// Filter decides what to retain from the next batch of the segment that was entered.
func (p *Pass) Filter(batch []byte, rules *Rules) (out Kept, err error) {
	h := recordbatch.Header(batch)
	how := recordbatch.Filtering{DeleteHorizonMs: rules.deleteHorizonMs(), KeepEmpty: rules.KeepsHeader != nil && rules.KeepsHeader(h)}
	if h.LastOffset() > p.latest {
		how.DeleteHorizonMs = -1 // The time counts from when a tombstone has replaced its values.
	}
	switch {
	case h.IsControl():
		var ended *abortedTxn
		how.Marker, ended, err = p.txns.marker(batch)
		if err != nil {
			return out, err
		}
		drop := how.Marker && rules.isOver(h, rules.MarkersExpireMs)
		if drop && h.Count() > 0 {
			out.PurgedBelow = h.NextOffset()
		}
		if ended != nil && !drop {
			out.Aborted = &ended.AbortedTxn
			out.HasRecords = ended.seen
		}
		how.Keep = func(*recordbatch.Record) bool { return !drop }
	case p.txns.data(h):
		how.Keep = func(*recordbatch.Record) bool { return false }
	default:
		isOver := rules.isOver(h, rules.NowMs)
		how.Keep = func(r *recordbatch.Record) bool { return p.keepsRecord(h, r, rules, isOver, &out) }
	}
	out.Filtered, err = p.Records.Apply(batch, &how)
	if err != nil {
		return out, err
	}
	p.rank += ranksIn(h)
	p.Stats.BytesRead += int64(len(batch))
	p.Stats.BytesWritten += int64(len(out.Batch))
	p.Stats.MessagesRead += int64(out.Read)
	p.Stats.MessagesWritten += int64(out.Kept)
	return out, p.Spend(int64(len(batch) + len(out.Batch)))
}

// deleteHorizonMs returns when tombstones first seen in this pass may be removed. If they are kept forever, it returns
// -1, so that no horizon is stamped into the batch and a lower delete.retention.ms can still take effect later.
func (r *Rules) deleteHorizonMs() int64 {
	if saturate.Millis(r.DeleteRetentionMs) == saturate.Forever {
		return -1
	}
	return r.NowMs + r.DeleteRetentionMs
}

// isOver reports whether a batch's tombstones, or its marker, may be dropped at a time.
func (r *Rules) isOver(h recordbatch.Header, nowMs int64) bool {
	horizon, hasHorizon := h.DeleteHorizon()
	return hasHorizon && horizon >= 0 && horizon <= nowMs && h.LastOffset() < r.PurgeLimit
}

// keepsRecord reports whether a data record is retained, and notes the fate of a tombstone.
func (p *Pass) keepsRecord(h recordbatch.Header, r *recordbatch.Record, rules *Rules, horizonOver bool, out *Kept) bool {
	if r.Offset > p.latest || h.BaseOffset() > p.latest {
		return true
	}
	if r.Key == nil {
		p.Stats.InvalidMessages++
		return rules.KeepsKeyless
	}
	if r.Value == nil && horizonOver {
		out.PurgedBelow = r.Offset + 1
		return false
	}
	if p.isSuperseded(h, r) {
		return false
	}
	out.HasTombstones = out.HasTombstones || r.Value == nil
	return true
}

func (p *Pass) isSuperseded(h recordbatch.Header, r *recordbatch.Record) bool {
	if p.keys == nil {
		return p.superseded.has(p.rank + r.Offset - h.BaseOffset())
	}
	return r.Offset < p.keys.get(r.Key)
}
