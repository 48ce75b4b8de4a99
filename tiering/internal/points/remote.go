package points

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// remotePart is the part of a point's log that is in remote segments: the offsets below Log.Base. A point does not list those segments.
// They are found by replaying the point's copy of __remote_log_metadata. That only summarizes the index objects, which list older
// segments, so a walk reads an index object when it gets there.
type remotePart struct {
	reader *reader
	of     partition
	epochs []kafka.EpochStart
	// whole is the log up to the cut.
	whole    *remotestate.Log
	segments remotestate.Segments
	line     remotestate.Lineage
	// gaps are the offsets that no segment has.
	gaps []error
	// objects are the segments in the store, by base offset. They are listed only when one is lost.
	objects []objectstore.Object
}

// remotePart finds a log's segments in the point's __remote_log_metadata.
func (r *reader) remotePart(ctx context.Context, of partition, l *Log) (*remotePart, error) {
	p := &remotePart{reader: r, of: of, epochs: l.Epochs}
	p.whole = p.between(l.Start, l.End)
	if l.Start >= l.Base {
		return p, nil
	}
	why := &damage{what: "their remote segment", cause: errGivenUp}
	if t := r.point.topic(internaltopic.RemoteLogMetadata); t != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		replayed, err := r.shard(ctx, t, hash.RemoteLogMetadataPartition(of.ID, of.Number, len(t.Logs)))
		if err != nil {
			return nil, err
		}
		p.segments = replayed.Segments(kafka.TopicIDPartition{TopicID: of.ID, Partition: of.Number})
		if replayed.lost != nil {
			why = replayed.lost
		}
	}
	log := p.between(l.Start, l.Base)
	p.line = remotestate.LineageOf(p.segments, log)
	for _, g := range p.line.Lacks(log) {
		p.gaps = append(p.gaps, damageOf(why, of, g.Start, g.End, why.key, why.since))
	}
	// A log that could not be cut has kept the end that it had in the parent, while its segments are those of this point. Compaction in
	// the store may have passed that end.
	if p.segments.Compaction().GoalOffset > l.End {
		p.gaps = append(p.gaps, newDamage(errCompactedSince, of, l.Start, l.Base, "", 0))
	}
	return p, nil
}

var errCompactedSince = fmt.Errorf("%w: compaction has replaced some of them by records that the point lacks", objectstore.ErrCorrupt)

func (p *remotePart) between(start, end int64) *remotestate.Log {
	return &remotestate.Log{Epochs: p.epochs, Start: start, LocalStart: end, End: end}
}

// spans yields the segments in order, from the one that has an offset on. With an error that is damage, the span has only First and
// Last, and the walk can go on.
func (p *remotePart) spans(ctx context.Context, from int64) iter.Seq2[remotestate.Span, error] {
	return func(yield func(remotestate.Span, error) bool) {
		load := remoteindex.Fetch(ctx, p.reader.segments)
		for s, err := range p.line.Spans(from, load) {
			var wantsMore bool
			if failed, ok := errors.AsType[*remotestate.IndexError](err); ok && isUnreadable(err) {
				wantsMore = p.recover(ctx, failed, max(from, s.First), s.Last+1, yield)
			} else {
				wantsMore = yield(s, err)
			}
			if !wantsMore {
				return
			}
		}
	}
}

// recover yields the spans of some offsets whose index object is lost. They come from the segments' footers, so that only what has
// lost its own object is damage.
func (p *remotePart) recover(ctx context.Context, failed *remotestate.IndexError, from, end int64, yield func(remotestate.Span, error) bool) bool {
	store := p.reader.segments
	load := remoteindex.Fetch(ctx, store)
	entries, _, err := keeper.Recover(ctx, store, p.segments, failed.Index, from, p.whole, load)
	key := store.IndexKey(&failed.Index.Object)
	lack := func(first, next int64, cause error) bool {
		// Which object it was is unknown, and so is its age. Any point may need it.
		return yield(remotestate.Span{First: first, Last: next - 1}, damageOf(cause, p.of, first, next, key, 0))
	}
	if err != nil {
		return lack(from, end, err)
	}
	missing := fmt.Errorf("their segment is %w, and its index object cannot be read: %w", objectstore.ErrNotFound, failed)
	line := remotestate.LineageOf(remotestate.SegmentsOf(entries), p.between(from, end))
	for s, err := range line.Spans(from, load) {
		if s.First > from && !lack(from, s.First, missing) || !yield(s, err) {
			return false
		}
		from = s.Last + 1
	}
	return from >= end || lack(from, end, missing)
}

// spanAt returns the segment that has an offset; false if there is a gap.
func (p *remotePart) spanAt(ctx context.Context, offset int64) (remotestate.Span, bool, error) {
	for s, err := range p.spans(ctx, offset) {
		return s, s.First <= offset, err
	}
	return remotestate.Span{}, false, nil
}

// each calls visit for the segments that are not known to be damaged.
func (p *remotePart) each(ctx context.Context, visit func(remotestate.Span)) error {
	var ignored findings
	for s, err := range p.spans(ctx, 0) {
		if err == nil {
			visit(s)
		} else if err := ignored.note(err); err != nil {
			return err
		}
	}
	return nil
}
