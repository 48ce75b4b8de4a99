package keeper

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// An index object holds the metadata of many old segments. The shard's log has only an index (remotelog.Index), which names the object and
// summarizes a range of its segments.
//
// An index has the states of a segment: CopyStarted is recorded before the object's upload, one record then swaps the finished index for its
// segments, and DeleteStarted precedes the object's deletion. A recovery point may still need the object of an index that is replaced. So
// every change that drops a living index adds a marked index for the same object, whose time says how long points keep it.

const (
	// maxFailedIndexes is how many failed uploads may wait for deletion before a partition stops trying.
	maxFailedIndexes = 3
	// refusedPause is how long an index object stays after the store has refused to delete it.
	refusedPause = 24 * time.Hour
)

func (p *Pass) loader(ctx context.Context) remotestate.Loader { return p.Env.Indexes.Loader(ctx) }

// change drops and adds indexes and segments with one record, and reloads the view.
func (p *Pass) change(ctx context.Context, dropped []uuid.UUID, segments []remotestate.Entry, indexes ...*remotelog.Index) error {
	err := p.Metadata.Write(ctx, &remotelog.Change{Topic: p.Topic, Partition: p.Partition, Dropped: dropped, Segments: segments, Indexes: indexes})
	if err != nil {
		return err
	}
	return p.reload(ctx)
}

// inState returns a copy of an index with a new state, the current time and a new id. Each change gives an index a new id, so that the shard
// can refuse a change that was made from an outdated view: it would drop an id that no longer exists.
func (p *Pass) inState(x remotelog.Index, state remotelog.SegmentState) *remotelog.Index {
	x.ID = p.Env.NewID()
	x.State = state
	x.EventTimestampMs = p.Env.Now().UnixMilli()
	return &x
}

// retired returns a marked index without segments. Deleting it deletes the index object, and none of the segments that the object lists.
func (p *Pass) retired(o remotelog.IndexObject) *remotelog.Index {
	return p.inState(remotelog.Index{Object: o}, remotelog.DeleteStarted)
}

// markIndex starts deleting an index with its segments.
func (p *Pass) markIndex(ctx context.Context, x *remotelog.Index) error {
	return p.change(ctx, []uuid.UUID{x.ID}, nil, p.inState(*x, remotelog.DeleteStarted))
}

// index moves the metadata of the oldest segments from the shard's log into index objects, in batches of IndexSegments.
//
// A batch extends the last index object, by replacing it with a longer one, up to remotestate.MaxIndexSegments. An object for each batch would
// leave many indexes in the shard's log, and waiting for a full object would leave many segments there.
func (p *Pass) index(ctx context.Context) error {
	if p.IndexSegments == 0 {
		return nil
	}
	turnIsOver := p.beginTurn()
	for done := 0; p.failedIndexes() < maxFailedIndexes; done++ {
		batch := p.line.NextBatch(p.IndexSegments, p.prefixIfIndexable)
		if len(batch.Segments) == 0 {
			return nil
		}
		if claimState, err := p.Owner.ClaimState(ctx); err != nil || !claimState.Owns() {
			return err
		}
		if done > 0 && turnIsOver() {
			p.unfinished = true
			return nil
		}
		if err := p.indexBatch(ctx, batch); err != nil {
			return fmt.Errorf("index the segments of %s from offset %d on: %w", p.name(), batch.Segments[0].StartOffset, err)
		}
	}
	return nil
}

// prefixIfIndexable is remoteindex.PrefixOf, but refuses the segments that are compacted or being compacted. unindexRange says why.
func (p *Pass) prefixIfIndexable(e remotestate.Entry) (string, bool) {
	if state := p.compaction(); e.StartOffset < max(state.CleanOffset, state.GoalOffset) {
		return "", false
	}
	return remoteindex.PrefixOf(e)
}

// indexAgain moves segments back into index objects after a repair has taken them out of one index. Without it, a repair of many indexes would
// bring all segments of the partition into the shard's memory.
func (p *Pass) indexAgain(ctx context.Context) {
	if err := p.index(ctx); err != nil {
		p.Env.Logger.Debug("repaired segments stay in the shard's log until the next pass", "partition", p.name(), "error", err)
	}
}

func (p *Pass) failedIndexes() (count int) {
	for _, x := range p.view.Segments.Indexes() {
		if !x.Object.WasStored() {
			count++
		}
	}
	return count
}

// indexBatch records, uploads and reads back a new index object, and then swaps it for the batch's segments with one record. The object has a
// new id, so nothing is overwritten, and a crash leaves only an upload that the next pass abandons.
func (p *Pass) indexBatch(ctx context.Context, batch remotestate.Batch) error {
	chain, replaced, err := p.extended(ctx, batch)
	if err != nil {
		return err
	}
	object := remotelog.IndexObject{Topic: p.Topic, Partition: p.Partition, ID: p.Env.NewID()}
	object.SegmentPrefix, _ = remoteindex.PrefixOf(chain[0])
	p.Env.Store.PlaceIndex(&object)
	begun := p.inState(remotelog.Index{Object: object}, remotelog.CopyStarted)
	if err := p.change(ctx, nil, nil, begun); err != nil {
		return err
	}
	data := object.Encode(chain)
	object.SizeBytes = int32(len(data))
	if err := p.Env.Store.PutIndex(ctx, &object, data); err != nil {
		return err // The next pass abandons it.
	}
	// The object is about to be the only list of these segments.
	if _, err := p.Env.Store.FetchIndex(ctx, &object); err != nil {
		return err
	}

	index := remotelog.Index{Object: object, To: int32(len(chain)), Summary: remotestate.Summarize(chain, p.leader.log.Epochs)}
	dropped := []uuid.UUID{begun.ID}
	added := []*remotelog.Index{p.inState(index, remotelog.CopyFinished)}
	for _, e := range batch.Segments {
		dropped = append(dropped, e.ID)
	}
	if replaced != nil {
		dropped = append(dropped, replaced.ID)
		added = append(added, p.retired(replaced.Object))
		defer p.Env.Indexes.Forget(replaced.Object.ID)
	}
	return p.change(ctx, dropped, nil, added...)
}

// extended returns the segments for a new index object, and the index that the object replaces. Normally these are the segments of batch.After
// followed by the batch's own. If the object of batch.After is lost or archived, or the result would not be sorted by offset, they are only
// the batch's own, and no index is replaced.
func (p *Pass) extended(ctx context.Context, batch remotestate.Batch) ([]remotestate.Entry, *remotelog.Index, error) {
	if batch.After == nil {
		return batch.Segments, nil, nil
	}
	earlier, err := remotestate.EntriesOf(batch.After, p.loader(ctx))
	switch {
	case remoteindex.IsLost(err), errors.Is(err, objectstore.ErrArchived):
	case err != nil:
		return nil, nil, err
	case earlier[len(earlier)-1].StartOffset <= batch.Segments[0].StartOffset:
		return append(earlier, batch.Segments...), batch.After, nil
	}
	return batch.Segments, nil, nil
}

// unindex takes an index's segments back into the shard's log, where each can change by itself. Later passes index them again.
func (p *Pass) unindex(ctx context.Context, x *remotelog.Index, segments []remotestate.Entry) error {
	defer p.Env.Indexes.Forget(x.Object.ID)
	return p.change(ctx, []uuid.UUID{x.ID}, segments, p.retired(x.Object))
}

// unindexSegment makes sure that a living segment is listed in the shard's log itself, where it can be changed. If it is in an index, all
// segments of that index are taken back into the log.
func (p *Pass) unindexSegment(ctx context.Context, e remotestate.Entry) error {
	if err := p.reload(ctx); err != nil {
		return err
	}
	_, x, err := p.view.Segments.Locate(e.ID, e.StartOffset, p.loader(ctx))
	if err != nil || x == nil || x.State != remotelog.CopyFinished {
		return err
	}
	segments, err := remotestate.EntriesOf(x, p.loader(ctx))
	if err != nil {
		return err
	}
	return p.unindex(ctx, x, segments)
}

// deleteIndexes deletes marked indexes with their segments. Those that cannot be deleted, or not within one turn, are left for the
// next pass.
func (p *Pass) deleteIndexes(ctx context.Context, due []*remotelog.Index) error {
	var failed []error
	// In a fixed order, those that the store refuses to delete could use up every turn.
	rand.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
	turnIsOver := p.beginTurn()
	for done, x := range due {
		if done > 0 && turnIsOver() {
			p.unfinished = p.unfinished || len(failed) == 0
			break
		}
		if err := p.deleteIndex(ctx, x); err != nil {
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

// deleteIndex deletes a marked index in three steps: the objects of its segments, then their list in the shard's log, and then the index
// object. In this order, a pass that is interrupted never needs an index object that is already gone. The object stays if another index has a
// range of it.
func (p *Pass) deleteIndex(ctx context.Context, x *remotelog.Index) error {
	if err := p.deleteIndexed(ctx, x); err != nil {
		return err
	}
	sharesObject := func(other *remotelog.Index) bool { return other.Object.ID == x.Object.ID && other.ID != x.ID }
	if slices.ContainsFunc(p.view.Segments.Indexes(), sharesObject) {
		return p.change(ctx, []uuid.UUID{x.ID}, nil)
	}
	if x.Len() > 0 {
		emptied := p.retired(x.Object)
		emptied.EventTimestampMs = x.EventTimestampMs
		if err := p.change(ctx, []uuid.UUID{x.ID}, nil, emptied); err != nil {
			return err
		}
		x = emptied
	}
	p.Env.Indexes.Forget(x.Object.ID)
	err := errors.Join(p.Env.Store.DeleteObjects(ctx, []string{p.Env.Store.IndexKey(&x.Object)})...)
	switch {
	case err == nil:
		return p.change(ctx, []uuid.UUID{x.ID}, nil)
	case objectstore.IsRefusal(err) && !p.removing:
		// An index object is replaced long before its segments expire, so a bucket's lock may rightly still hold it.
		waiting := p.retired(x.Object)
		waiting.DeleteRefused = true
		p.Env.Logger.Info("the store keeps an index object that is no longer needed; trying again in a day", "partition", p.name(), "error", err)
		return p.change(ctx, []uuid.UUID{x.ID}, nil, waiting)
	}
	return fmt.Errorf("delete an index object of %s: %w", p.name(), err)
}

// deleteIndexed deletes the objects of a marked index's segments. If only some deletions succeed, the remaining segments replace the index in
// the shard's log, so that the next pass tries only those.
func (p *Pass) deleteIndexed(ctx context.Context, x *remotelog.Index) error {
	segments, err := p.segmentsOf(ctx, x)
	if err != nil {
		return fmt.Errorf("delete segments of %s: %w", p.name(), err)
	}
	var failed []error
	var left []remotestate.Entry
	for batch := range slices.Chunk(segments, maxDelete) {
		for i, err := range p.deleteObjects(ctx, batch) {
			if err != nil {
				failed = append(failed, err)
				left = append(left, batch[i])
			}
		}
	}
	if len(left) > 0 && len(left) < len(segments) {
		failed = append(failed, p.unindexMarked(ctx, x, left))
	}
	return errors.Join(failed...)
}

// segmentsOf returns the segments of a marked index, or those that the store has if its object is lost.
func (p *Pass) segmentsOf(ctx context.Context, x *remotelog.Index) ([]remotestate.Entry, error) {
	segments, err := remotestate.EntriesOf(x, p.loader(ctx))
	if remoteindex.IsLost(err) {
		segments, _, err = Recover(ctx, p.Env.Store, p.view.Segments, x, x.StartOffset, nil, p.loader(ctx))
	}
	return segments, err
}
