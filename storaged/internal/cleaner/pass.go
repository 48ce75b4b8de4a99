package cleaner

import (
	"context"
	"iter"
	"time"

	"chancery.example/chancery.git/services/kafka/compaction"
	"chancery.example/chancery.git/services/kafka/recordbatch"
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
	compaction.Stats
	// Time is how long both phases took.
	Time time.Duration
}

// spillFactor is the size limit of the scratch file, in multiples of the offset map's.
const spillFactor = 8

// checkEvery is the number of bytes between cancellation checks.
const checkEvery = 64 << 10

// pass is one cleaning of one log. It has two phases:
//
//   - The first (compaction.Pass.FindSuperseded) reads the dirty range, which no earlier pass has cleaned, and finds the records that a
//     later record of the same key replaces. It keeps the keys in the offset map, and spills them to a scratch file if that is full.
//   - The second (rewrite) copies the records that stay into new segments, and swaps those in for the old ones, the sources.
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

	compaction compaction.Pass
	// unchecked counts the bytes since spent last checked for cancellation.
	unchecked int64
	// out is the output segment, created at the first retained batch.
	out *log.CleanedSegment
	// outputs counts the segments that the current group has produced.
	outputs int
	// changed means that the current group's output differs from its sources: a batch has changed, or several sources are merged.
	changed bool
}

// run cleans everything below the bounds' end, or as much as its limits allow. It returns the offset up to which the log
// is now clean.
func (p *pass) run(b log.CleanBounds) (int64, error) {
	sources := p.cleaning.Sources()
	p.compaction = compaction.Pass{
		Log: segments{p.cleaning, p.limits.IOBufferBytes}, FirstDirty: b.FirstDirty, CleanBytes: b.CleanBytes, Records: p.filter, Spend: p.spent,
		Limits: compaction.Limits{DedupeBytes: p.limits.DedupeBytes, LoadFactor: p.limits.LoadFactor, SpillFactor: spillFactor},
	}
	for _, s := range sources {
		p.compaction.Segments = append(p.compaction.Segments, compaction.Segment{Base: s.Base, End: s.End})
	}
	defer func() { p.stats.Stats = p.compaction.Stats }()
	// The first phase. Its end is below the end of the bounds if there were too many keys.
	end, err := p.compaction.FindSuperseded()
	if err != nil {
		return 0, err
	}
	// The second phase, for one group of neighboring segments at a time.
	for first := 0; first < len(sources) && sources[first].Base < end; {
		count := groupFrom(sources[first:], end, b.Config.SegmentBytes, b.Config.SegmentIndexBytes)
		if err := p.rewrite(first, count); err != nil {
			return 0, err
		}
		first += count
	}
	return end, nil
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
		size += s.SizeBytes
		offsets += s.IndexBytes
		times += s.TimeIndexBytes
		if size > int64(segmentBytes) || offsets > int64(indexBytes) || times > int64(indexBytes) ||
			s.SizeBytes > 0 && s.End-1-first.Base > maxOffsetRange {
			break
		}
	}
	return n
}

// maxOffsetRange is how far apart the offsets of a segment may be.
const maxOffsetRange = 1<<31 - 1

// segments is a cleaning as a compaction.Log.
type segments struct {
	*log.Cleaning
	bufferBytes int
}

// Batches implements compaction.Log.
func (s segments) Batches(segment int, from int64) iter.Seq2[[]byte, error] {
	return s.Cleaning.Batches(segment, from, s.bufferBytes)
}

// NewScratch implements compaction.Log.
func (s segments) NewScratch() (compaction.Scratch, error) { return s.Cleaning.NewScratch() }

// rewrite is the second phase for a group of segments: it writes their retained records to new segments and swaps those in.
func (p *pass) rewrite(first, count int) error {
	sources := p.cleaning.Sources()[first : first+count]
	// A group yields at least one segment, even if no records remain.
	if err := p.begin(sources[0].Base); err != nil {
		return err
	}
	p.outputs = 1
	p.changed = count > 1
	last := p.cleaning.LastRecords()
	// To purge is to drop a tombstone or a transaction marker. From PurgeLimit on they all stay, because a follower that is behind has
	// not copied them yet. It would otherwise keep a deleted value, or an open transaction, for ever.
	rules := compaction.Rules{
		NowMs: p.nowMs, MarkersExpireMs: p.nowMs, DeleteRetentionMs: p.cleaning.Config().DeleteRetentionMs, PurgeLimit: p.cleaning.PurgeLimit(),
		KeepsHeader: func(h recordbatch.Header) bool { return p.keepsHeader(h, last) },
	}
	for i := range sources {
		if err := p.rewriteSource(first+i, &rules); err != nil {
			return err
		}
	}
	// The one new segment equals the one old segment, so there is nothing to swap.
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

// rewriteSource filters the batches of one old segment into p.out, and begins another output segment whenever that is full.
func (p *pass) rewriteSource(source int, rules *compaction.Rules) error {
	p.compaction.Enter(source)
	modified := p.cleaning.Sources()[source].Modified
	for batch, err := range p.cleaning.Batches(source, 0, p.limits.IOBufferBytes) {
		if err != nil {
			return err
		}
		kept, err := p.compaction.Filter(batch, rules)
		if err != nil {
			return err
		}
		if kept.PurgedBelow > 0 {
			// The log remembers how far it has purged, to recognize a follower that has missed a tombstone or a marker. Purged takes the
			// offset of the dropped record, and PurgedBelow is the offset after it.
			p.cleaning.Purged(kept.PurgedBelow - 1)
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
		// The batch is an abort marker, and the pass has seen records of its transaction. Readers need it in the transaction index.
		if kept.HasRecords {
			p.out.AppendAborted(*kept.Aborted)
		}
	}
	return nil
}

// keepsHeader reports whether a batch's header must stay: it is the last of its producer, or at the high watermark, which a
// follower or a reader may be about to look up.
func (p *pass) keepsHeader(h recordbatch.Header, last map[int64]producerstate.LastRecord) bool {
	if h.HasProducerID() {
		if r, ok := last[h.ProducerID()]; ok {
			if r.LastOffset >= 0 && h.LastOffset() == r.LastOffset {
				return true
			}
			// The producer has written no data in its current epoch, so only a marker shows that epoch.
			if r.LastOffset < 0 && h.IsControl() && h.ProducerEpoch() == r.Epoch {
				return true
			}
		}
	}
	return h.NextOffset() == p.cleaning.HighWatermark()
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
