package cleaner

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// Limits bound what one thread may use.
type Limits struct {
	// DedupeBytes is the size of the offset map, LoadFactor how full it may become.
	DedupeBytes int64
	LoadFactor  float64
	// IOBufferBytes is the size of each of the read and write buffers.
	IOBufferBytes int
}

// Stats describes a finished pass.
type Stats struct {
	BytesRead, BytesWritten       int64
	MessagesRead, MessagesWritten int64
	// MapBytesRead and MapMessagesRead cover the first phase, which reads the dirty records.
	MapBytesRead, MapMessagesRead int64
	// InvalidMessages are records without a key, which a compacted log must not have.
	InvalidMessages int64
	// BufferUtilization is how full the offset map was.
	BufferUtilization float64
	// SpillError is why the pass made do with the offset map, although it had far more keys.
	SpillError error
	// Time is how long both phases took.
	Time time.Duration
}

// checkEvery is the number of bytes between cancellation checks.
const checkEvery = 64 << 10

// pass is one cleaning of one log.
type pass struct {
	ctx      context.Context
	cleaning *log.Cleaning
	limits   Limits
	filter   *recordbatch.Filter
	nowMs    int64
	stats    Stats
	// spend waits until bytes may be read or written; replace runs a function in the log's writer.
	spend   func(ctx context.Context, bytes int64) error
	replace func(func() error) error

	// The first phase leaves either keys or superseded, which cover the offsets up to latest. rank is that of the batch that the
	// second phase is at.
	keys         *offsetMap
	superseded   rankSet
	latest, rank int64

	unchecked int64
	txns      *transactions
	// purgeLimit is the offset from which tombstones and markers stay, for the replicas that are catching up.
	purgeLimit int64
	// out is the output segment, created at the first retained batch.
	out     *log.CleanedSegment
	outputs int
	changed bool
}

// run cleans everything below the bounds' end, or as much as its limits allow. It returns the offset up to which the log
// is now clean.
func (p *pass) run(b log.CleanBounds) (int64, error) {
	if err := p.findSuperseded(b); err != nil {
		return 0, err
	}
	end := p.latest + 1
	p.txns = newTransactions(p.cleaning.Unlisted)
	sources := p.cleaning.Sources()
	for first := 0; first < len(sources) && sources[first].Base < end; {
		count := groupFrom(sources[first:], end, b.Config.SegmentBytes, b.Config.SegmentIndexBytes)
		if err := p.rewrite(first, count); err != nil {
			return 0, err
		}
		first += count
	}
	return max(end, b.FirstDirty), nil
}

// groupFrom returns how many segments can be merged without exceeding the size limits of a segment and its indexes.
func groupFrom(sources []log.CleanSource, end int64, segmentBytes, indexBytes int) int {
	first := &sources[0]
	size := first.SizeBytes
	offsets := first.IndexBytes
	times := first.TimeIndexBytes
	n := 1
	for ; n < len(sources) && sources[n].Base < end; n++ {
		s := &sources[n]
		size = size + s.SizeBytes
		offsets = offsets + s.IndexBytes
		times = times + s.TimeIndexBytes
		if size > int64(segmentBytes) || offsets > int64(indexBytes) || times > int64(indexBytes) ||
			s.SizeBytes > 0 && s.End-1-first.Base > maxOffsetRange {
			break
		}
	}
	return n
}

// maxOffsetRange is how far apart the offsets of a segment may be.
const maxOffsetRange = 1<<31 - 1

// findSuperseded is the first phase.
func (p *pass) findSuperseded(b log.CleanBounds) error {
	if err := p.buildMap(b); err != nil || !p.worthSpilling(b) {
		return err
	}
	p.keys = nil
	p.stats.SpillError = p.spillKeys()
	if p.stats.SpillError == nil {
		return nil
	}
	// The map needs no disk space. If the log itself is at fault, or the pass was cancelled, that error comes up again.
	return p.buildMap(b)
}

func (p *pass) buildMap(b log.CleanBounds) error {
	p.keys = newOffsetMap(p.limits.DedupeBytes, p.limits.LoadFactor, b.FirstUncleanable-b.FirstDirty)
	err := p.readKeys(b.FirstDirty)
	p.latest = p.keys.latest
	p.stats.BufferUtilization = p.keys.utilization()
	return err
}

// readKeys builds the offset map, starting at an offset.
func (p *pass) readKeys(from int64) error {
	sources := p.cleaning.Sources()
	txns := newTransactions(p.cleaning.Unlisted)
	if len(sources) > 0 {
		txns.expect(p.cleaning.Aborted(from, sources[len(sources)-1].End))
	}
	for i := range sources {
		if sources[i].End <= from {
			continue
		}
		full, err := p.readKeysOf(i, from, txns)
		if err != nil || full {
			return err
		}
		p.keys.latest = max(p.keys.latest, sources[i].End-1)
	}
	return nil
}

func (p *pass) readKeysOf(source int, from int64, txns *transactions) (full bool, err error) {
	for batch, err := range p.cleaning.Batches(source, from, p.limits.IOBufferBytes) {
		if err != nil {
			return false, err
		}
		h := recordbatch.Header(batch)
		p.stats.MapBytesRead += int64(len(batch))
		p.stats.MapMessagesRead += int64(h.Count())
		if err := p.spent(int64(len(batch))); err != nil {
			return false, err
		}
		if h.IsControl() {
			_, _, err = txns.marker(batch)
		} else if !txns.data(h) && h.LastOffset() >= from {
			full, err = p.readKeysIn(batch, from)
		}
		if err != nil || full {
			return full, err
		}
		if h.LastOffset() >= from {
			p.keys.latest = h.LastOffset()
		}
	}
	return false, nil
}

func (p *pass) readKeysIn(batch []byte, from int64) (full bool, err error) {
	records, err := p.filter.Records(batch)
	if err != nil {
		return false, err
	}
	for records.Next() {
		r := records.Record()
		if r.Key != nil && r.Offset >= from && !p.keys.put(r.Key, r.Offset) {
			return true, nil
		}
	}
	return false, records.Err()
}

// rewrite is the second phase for a group of segments: it writes their retained records to new segments and swaps those in.
func (p *pass) rewrite(first, count int) error {
	sources := p.cleaning.Sources()[first : first+count]
	// A group yields at least one segment, even if no records remain.
	if err := p.begin(sources[0].Base); err != nil {
		return err
	}
	p.outputs = 1
	p.changed = count > 1
	p.purgeLimit = p.cleaning.PurgeLimit()
	last := p.cleaning.LastRecords()
	for i := range sources {
		p.txns.expect(p.cleaning.Aborted(sources[i].Base, sources[i].End))
		if err := p.rewriteSource(first+i, last); err != nil {
			return err
		}
	}
	if !p.changed && p.outputs == 1 {
		p.cleaning.Discard()
		return nil
	}
	if err := p.out.Finish(sources[count-1].Modified); err != nil {
		return err
	}
	return p.replace(func() error { return p.cleaning.Replace(first, count) })
}

func (p *pass) begin(base int64) (err error) {
	p.out, err = p.cleaning.NewSegment(base, p.limits.IOBufferBytes)
	return err
}

func (p *pass) rewriteSource(source int, last map[int64]producerstate.LastRecord) error {
	modified := p.cleaning.Sources()[source].Modified
	for batch, err := range p.cleaning.Batches(source, 0, p.limits.IOBufferBytes) {
		if err != nil {
			return err
		}
		kept, marker, err := p.filterBatch(batch, last)
		if err != nil {
			return err
		}
		p.rank += ranksIn(batch)
		p.stats.BytesRead += int64(len(batch))
		p.stats.BytesWritten += int64(len(kept.Batch))
		p.stats.MessagesRead += int64(kept.Read)
		p.stats.MessagesWritten += int64(kept.Kept)
		if err := p.spent(int64(len(batch) + len(kept.Batch))); err != nil {
			return err
		}
		p.changed = p.changed || kept.Changed
		if kept.Batch == nil {
			continue
		}
		h := recordbatch.Header(kept.Batch)
		if !p.out.Fits(len(kept.Batch), h.LastOffset()) {
			if err := p.out.Finish(modified); err != nil {
				return err
			}
			if err := p.begin(h.BaseOffset()); err != nil {
				return err
			}
			p.outputs++
		}
		if err := p.out.Append(kept.Batch); err != nil {
			return err
		}
		if marker != nil {
			p.out.AppendAborted(*marker)
		}
	}
	return nil
}

// filterBatch decides what to retain from a batch. For an abort marker whose transaction's records were seen, it returns the
// transaction.
func (p *pass) filterBatch(batch []byte, last map[int64]producerstate.LastRecord) (recordbatch.Filtered, *segmentindex.AbortedTxn, error) {
	h := recordbatch.Header(batch)
	how := recordbatch.Filtering{DeleteHorizonMs: p.deleteHorizonMs(), KeepEmpty: p.keepsHeader(h, last)}
	horizon, hasHorizon := h.DeleteHorizon()
	over := hasHorizon && horizon >= 0 && horizon <= p.nowMs && h.LastOffset() < p.purgeLimit
	var kept *segmentindex.AbortedTxn
	if h.IsControl() {
		var err error
		how.Marker, kept, err = p.txns.marker(batch)
		if err != nil {
			return recordbatch.Filtered{}, nil, err
		}
		drop := how.Marker && over
		if drop && h.Count() > 0 {
			p.cleaning.Purged(h.LastOffset())
		}
		how.Keep = func(*recordbatch.Record) bool { return !drop }
	} else if p.txns.data(h) {
		how.Keep = func(*recordbatch.Record) bool { return false }
	} else {
		how.Keep = func(r *recordbatch.Record) bool { return p.keepsRecord(h, r, over) }
	}
	out, err := p.filter.Apply(batch, &how)
	return out, kept, err
}

// deleteHorizonMs returns when tombstones first seen in this pass may be removed. If they are kept forever, it returns
// -1, so that no horizon is stamped into the batch and a lower delete.retention.ms can still take effect later.
func (p *pass) deleteHorizonMs() int64 {
	retentionMs := p.cleaning.Config().DeleteRetentionMs
	if saturate.Millis(retentionMs) == saturate.Forever {
		return -1
	}
	return p.nowMs + retentionMs
}

// keepsHeader reports whether a batch's header must stay: it is the last of its producer, or at the high watermark, which a
// follower or a reader may be about to look up.
func (p *pass) keepsHeader(h recordbatch.Header, last map[int64]producerstate.LastRecord) bool {
	if h.HasProducerID() {
		if r, ok := last[h.ProducerID()]; ok {
			if r.LastOffset >= 0 && h.LastOffset() == r.LastOffset {
				return true
			}
			if r.LastOffset < 0 && h.IsControl() && h.ProducerEpoch() == r.Epoch {
				return true
			}
		}
	}
	return h.NextOffset() == p.cleaning.HighWatermark()
}

// keepsRecord reports whether a data record is retained. horizonOver means that the delete horizon of its batch has passed.
func (p *pass) keepsRecord(h recordbatch.Header, r *recordbatch.Record, horizonOver bool) bool {
	if r.Offset > p.latest || h.BaseOffset() > p.latest {
		return true
	}
	if r.Key == nil {
		p.stats.InvalidMessages++
		return false
	}
	if r.Value == nil && horizonOver {
		p.cleaning.Purged(r.Offset)
		return false
	}
	if p.keys == nil {
		return !p.superseded.has(p.rank + r.Offset - h.BaseOffset())
	}
	return r.Offset >= p.keys.get(r.Key)
}

// spent counts bytes, and periodically checks for cancellation and applies the rate limit.
func (p *pass) spent(bytes int64) error {
	p.unchecked += bytes
	if p.unchecked < checkEvery {
		return nil
	}
	bytes = p.unchecked
	p.unchecked = 0
	if err := p.ctx.Err(); err != nil {
		return err
	}
	if err := p.cleaning.Alive(); err != nil {
		return err
	}
	return p.spend(p.ctx, bytes)
}
