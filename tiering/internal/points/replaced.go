package points

import (
	"cmp"
	"context"
	"slices"

	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// A repair uploads a lost segment's records under a new id, which earlier points do not know. Offsets and leader epochs identify the
// records, so any object of the partition that has the same ones will do, unless compaction has changed it at another time.

// maxOverlapping is how many objects that begin before an offset are searched for it. Each repair may have added one.
const maxOverlapping = 4

// standInError is the fault of a segment that a point reads in place of another.
type standInError struct {
	remotestate.Span
	cause error
}

func (e *standInError) Error() string { return e.cause.Error() }
func (e *standInError) Unwrap() error { return e.cause }

// useRecorded calls a function for a span, or for its stand-ins if a round of compaction has written it. The next round deletes such a
// segment without waiting for the point, so it is tried only if a stand-in is lost.
func (p *remotePart) useRecorded(s remotestate.Span, visit func(remotestate.Span) error) error {
	standIns := p.segments.StandIns(s)
	if len(standIns) == 0 {
		return visit(s)
	}
	for _, standIn := range standIns {
		lost := visit(standIn)
		if lost == nil {
			continue
		}
		if !isUnreadable(lost) {
			return &standInError{standIn, lost}
		}
		if err := visit(s); !isUnreadable(err) {
			return err
		}
		return &standInError{standIn, lost}
	}
	return nil
}

// use is useRecorded, but if an object is lost, it goes on with others that replace it. Without those it returns the first error.
func (p *remotePart) use(ctx context.Context, s remotestate.Span, visit func(remotestate.Span) error) error {
	lost := p.useRecorded(s, visit)
	if !isUnreadable(lost) {
		return lost
	}
	entries, err := p.overlapping(ctx, s)
	if err != nil {
		return err
	}
	log := p.between(s.First, s.Last+1)
	line := remotestate.LineageOf(remotestate.SegmentsOf(entries), log)
	if len(line.Lacks(log)) > 0 {
		return lost
	}
	for other, err := range line.Spans(s.First, nil) {
		if err == nil {
			err = visit(other)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// overlapping returns the other readable segments in the store that may have offsets of a span.
func (p *remotePart) overlapping(ctx context.Context, s remotestate.Span) (entries []remotestate.Entry, _ error) {
	if err := p.listObjects(ctx); err != nil {
		return nil, err
	}
	byBase := func(o objectstore.Object, offset int64) int { return cmp.Compare(o.Segment.BaseOffset, offset) }
	inside, _ := slices.BinarySearchFunc(p.objects, s.First+1, byBase)
	end, _ := slices.BinarySearchFunc(p.objects, s.Last+1, byBase)
	for _, o := range p.objects[max(0, inside-maxOverlapping):end] {
		if o.Segment.ID == s.ID || blob.IsArchiveClass(o.StorageClass) {
			continue
		}
		m, x, err := p.reader.segments.Describe(ctx, o)
		if isUnreadable(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if remotestate.RefusalOf(m.BaseOffset, x.Stamp, p.whole, p.segments.Compaction().PurgedOffset) != "" {
			continue
		}
		found := keeper.RecordOf(s.Topic, m, o.LastModified.UnixMilli())
		entries = append(entries, remotestate.Entry{Segment: found, State: found.State, CustomMetadata: found.CustomMetadata})
	}
	return entries, nil
}

// listObjects lists the partition's segments once.
func (p *remotePart) listObjects(ctx context.Context) error {
	if p.objects != nil {
		return nil
	}
	objects := []objectstore.Object{}
	err := p.reader.segments.ListObjects(ctx, objectstore.Scope{TopicID: p.of.ID, Partition: p.of.Number}, func(o objectstore.Object) error {
		if o.Segment != nil {
			objects = append(objects, o)
		}
		return nil
	})
	if err != nil {
		return err
	}
	slices.SortFunc(objects, func(a, b objectstore.Object) int { return cmp.Compare(a.Segment.BaseOffset, b.Segment.BaseOffset) })
	p.objects = objects
	return nil
}
