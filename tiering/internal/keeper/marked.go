package keeper

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Marked names segments and indexes that are marked for deletion.
type Marked struct {
	Segments []remotestate.Entry
	Indexes  []uuid.UUID
}

// ForgetMarked records that the operator has given up lost objects that are marked for deletion, and were kept only for recovery points. It
// deletes nothing, so a restore still finds an object that is put back. No other pass over the partition may be running.
func (p *Pass) ForgetMarked(ctx context.Context, lost Marked) error {
	if err := p.RequireOwnStore(ctx); err != nil {
		return err
	}
	if err := p.reload(ctx); err != nil {
		return err
	}
	for _, x := range slices.Clone(p.view.Segments.Indexes()) {
		if x.State != remotelog.DeleteStarted || !slices.Contains(lost.Indexes, x.ID) {
			continue
		}
		found, err := p.segmentsOf(ctx, x)
		if err != nil {
			return err
		}
		if err := p.unindexMarked(ctx, x, found); err != nil {
			return err
		}
	}
	for _, e := range lost.Segments {
		if err := p.forgetMarkedSegment(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

func (p *Pass) forgetMarkedSegment(ctx context.Context, lost remotestate.Entry) error {
	e, x, err := p.view.Segments.Locate(lost.ID, lost.StartOffset, p.loader(ctx))
	if err != nil || e.Segment == nil || e.State != remotelog.DeleteStarted {
		return err // Without an error, it has been deleted meanwhile.
	}
	if x != nil {
		segments, err := p.segmentsOf(ctx, x)
		if err != nil {
			return err
		}
		if err := p.unindexMarked(ctx, x, segments); err != nil {
			return err
		}
	}
	return p.writeGivenUp(ctx, e)
}

// writeGivenUp marks a segment of the shard's log as given up. The mark gets the entry's time instead of the current one, because recovery
// points keep an object by the time of its mark.
func (p *Pass) writeGivenUp(ctx context.Context, e remotestate.Entry) error {
	return p.Metadata.Write(ctx, &remotelog.SegmentUpdate{
		Topic: p.Topic, Partition: p.Partition, ID: e.ID, BrokerID: remotestate.GivenUpBy, EventTimestampMs: e.EventTimestampMs, State: remotelog.DeleteStarted,
	})
}

// unindexMarked replaces a marked index by the given segments, each marked separately, and by a retired index for its object. All keep the
// time of the index's mark.
func (p *Pass) unindexMarked(ctx context.Context, x *remotelog.Index, segments []remotestate.Entry) error {
	for i := range segments {
		segments[i].State = remotelog.DeleteStarted
		segments[i].EventTimestampMs = x.EventTimestampMs
	}
	emptied := p.retired(x.Object)
	emptied.EventTimestampMs = x.EventTimestampMs
	return p.change(ctx, []uuid.UUID{x.ID}, segments, emptied)
}
