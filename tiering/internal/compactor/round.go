package compactor

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"sort"
	"time"

	"chancery.example/chancery.git/services/kafka/compaction"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// spendBytes is the number of bytes between two calls of round.spend.
const spendBytes = 256 << 10

// round is one compaction of one partition's remote segments. It first maps the keys (mapKeys), and then replaces the segments by
// filtered ones, the oldest first (replaceFrom). It works on spans: a span is the part of a segment that belongs to the log. A round
// belongs to one goroutine.
type round struct {
	store objectstore.Manager
	// plan is the round as the partition's metadata sees it.
	plan *keeper.Round
	// spend waits until bytes may be read or written. Its error ends the round.
	spend func(ctx context.Context, bytes int64) error
	now   func() time.Time

	limits compaction.Limits
	// mergeBytes is the size up to which segments are merged.
	mergeBytes int64
	dir        string
	codecs     *recordbatch.Codecs
	counters   *keeper.Counters
	logger     *slog.Logger

	sources *sources
	pass    compaction.Pass
	result  remotestate.RoundResult
}

// run makes a round, or returns why none has begun.
func (r *round) run(ctx context.Context) (keeper.Wait, error) {
	wait, err := r.plan.Begin(ctx)
	if err != nil || !r.plan.HasBegun() {
		return wait, err
	}
	r.result = remotestate.RoundResult{
		BeganMs: r.plan.BeganMs, DeleteRetentionMs: r.plan.Config.DeleteRetentionMs, Limit: r.plan.Limit, FirstTombstone: math.MaxInt64,
	}
	if err := r.mapKeys(ctx); err != nil {
		return wait, err
	}
	for next := 0; r.isMapped(next); {
		next, err = r.replaceFrom(ctx, next)
		if err != nil {
			return wait, err
		}
	}
	r.result.KeylessRecords = r.pass.Stats.InvalidMessages
	err = r.plan.End(ctx, r.result)
	if err == nil {
		r.counters.Rounds.Add(1)
		r.log()
	}
	return wait, err
}

// mapKeys is the first phase of a round. It reads the dirty segments to find the records that a later one of the same key replaces. result.End
// is the offset up to which it got, which is short of the round's goal if there were too many keys.
func (r *round) mapKeys(ctx context.Context) (err error) {
	r.sources = &sources{ctx: ctx, store: r.store, dir: r.dir, spans: r.plan.Spans, count: func(n int64) { r.counters.CompactionReadBytes.Add(n) }}
	if err := r.sources.gatherAborts(slices.Concat(r.plan.Spans, r.plan.Later)); err != nil {
		return err
	}
	unspent := int64(0)
	r.pass = compaction.Pass{
		Log: r.sources, FirstDirty: r.plan.FirstDirty, CleanBytes: r.plan.CleanBytes, Limits: r.limits, Records: &recordbatch.Filter{Codecs: r.codecs},
		Spend: func(bytes int64) error {
			unspent += bytes
			if unspent < spendBytes {
				return nil
			}
			bytes = unspent
			unspent = 0
			return r.spend(ctx, bytes)
		},
	}
	for _, s := range r.plan.Spans {
		r.pass.Segments = append(r.pass.Segments, compaction.Segment{Base: s.First, End: s.Last + 1})
	}
	r.result.End, err = r.pass.FindSuperseded()
	return err
}

// isMapped reports whether the plan has a span at an index, and that span begins below the offset up to which mapKeys got.
func (r *round) isMapped(at int) bool {
	return at < len(r.plan.Spans) && r.plan.Spans[at].First < r.result.End
}

// mappedSpans returns how many of the plan's spans are mapped.
func (r *round) mappedSpans() int {
	return sort.Search(len(r.plan.Spans), func(at int) bool { return !r.isMapped(at) })
}

// replaceFrom is a step of the second phase. It filters the span at index first, and as many following spans as may be merged with it, into
// one segment that replaces them. It returns the index of the next span to filter.
func (r *round) replaceFrom(ctx context.Context, first int) (next int, _ error) {
	out, err := newOutput(r.dir, r.plan.Config, r.plan.Spans[first], first == 0)
	if err != nil {
		return 0, err
	}
	defer out.file.Remove()
	out.CleanOffset = r.result.End
	// A delete horizon counts from now, because the values that a tombstone replaces in earlier segments have just gone.
	nowMs := r.now().UnixMilli()
	rules := compaction.Rules{
		NowMs: nowMs, DeleteRetentionMs: r.plan.Config.DeleteRetentionMs, PurgeLimit: r.plan.Limit.Offset, KeepsKeyless: true,
		// Objects that were replaced after the limit's time may still have records of a transaction whose marker has a later horizon.
		MarkersExpireMs: min(nowMs, r.plan.Limit.Ms),
	}
	maxBytes := maxMergeBytes(r.plan.Config, r.mergeBytes)
	// A segment that has lost nothing is uploaded again only for a merge that is worth it.
	worthUntil := first + out.similarRun(r.plan.Spans[first:r.mappedSpans()], maxBytes)
	for next = first; next < worthUntil || (out.hasChanged && r.isMapped(next) && out.takes(r.plan.Spans[next], maxBytes)); next++ {
		if err := r.filter(next, &rules, out); err != nil {
			return next + 1, r.ignoreIfExpired(ctx, r.plan.Spans[next], err)
		}
	}
	if err := out.finish(r.sources.indexes); err != nil {
		return 0, err
	}
	err = r.plan.Replace(ctx, &out.Replacement)
	if err == nil && out.Data != nil {
		r.counters.CompactionWrittenBytes.Add(out.SizeBytes)
	}
	return next, err
}

// filter adds what stays of a span to a segment.
func (r *round) filter(at int, rules *compaction.Rules, out *output) error {
	out.Sources = append(out.Sources, r.plan.Spans[at])
	r.pass.Enter(at)
	for batch, err := range r.sources.Batches(at, 0) {
		if err != nil {
			return err
		}
		kept, err := r.pass.Filter(batch, rules)
		if err != nil {
			return err
		}
		out.PurgedBelow = max(out.PurgedBelow, kept.PurgedBelow)
		out.hasChanged = out.hasChanged || kept.Changed || kept.Batch == nil
		if kept.Batch == nil {
			continue
		}
		// An abort stays in the transaction index as long as its marker stays in the log, even if this round has removed all records of the
		// transaction. An older object may still have those records, and may be adopted.
		if kept.Aborted != nil {
			out.indexes.Aborted = append(out.indexes.Aborted, *kept.Aborted)
		}
		if kept.HasTombstones {
			noteTombstones(&r.result.Tombstones, kept.Batch)
			r.result.FirstTombstone = min(r.result.FirstTombstone, recordbatch.Header(kept.Batch).BaseOffset())
		}
		if err := out.append(kept.Batch); err != nil {
			return err
		}
	}
	return nil
}

// ignoreIfExpired returns the failure to read a span, unless retention has removed that span during the round. The spans before it have then
// expired too, and the round goes on with the next one. If it began again each time, a round that takes longer than the time between two
// expiries might never get past its first phase.
func (r *round) ignoreIfExpired(ctx context.Context, s remotestate.Span, failure error) error {
	expired, err := r.plan.HasExpired(ctx, s)
	if err != nil || expired {
		return err
	}
	return failure
}

func (r *round) log() {
	stats := &r.pass.Stats
	r.logger.Info("compacted the remote segments of a partition", "from", r.plan.FirstDirty, "to", r.result.End,
		"bytes_before", stats.BytesRead, "bytes_after", stats.BytesWritten, "messages_before", stats.MessagesRead,
		"messages_after", stats.MessagesWritten, "duration", r.now().Sub(time.UnixMilli(r.plan.BeganMs)), "purge_limit", r.plan.Limit.Offset)
	if stats.SpillError != nil {
		r.logger.Warn("cannot spill keys to disk; compaction needs more rounds", "error", stats.SpillError)
	}
}
