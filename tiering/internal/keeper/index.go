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

// An index object goes through the states of a segment: it is recorded before its upload, counts from one record on, and is marked
// before it is deleted. Whatever drops a living index leaves a marked one for the same object, because recovery points may need that.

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

// inState returns an index that has had a state from now on.
func (p *Pass) inState(x remotelog.Index, state remotelog.SegmentState) *remotelog.Index {
	x.ID = p.Env.NewID()
	x.State = state
	x.EventTimestampMs = p.Env.Now().UnixMilli()
	return &x
}

// retired returns the index that keeps an object, without its segments, until it may be deleted.
func (p *Pass) retired(o remotelog.IndexObject) *remotelog.Index {
	return p.inState(remotelog.Index{Object: o}, remotelog.DeleteStarted)
}

// markIndex starts deleting an index with its segments.
func (p *Pass) markIndex(ctx context.Context, x *remotelog.Index) error {
	return p.change(ctx, []uuid.UUID{x.ID}, nil, p.inState(*x, remotelog.DeleteStarted))
}

// index moves the metadata of the oldest segments from the shard's log into index objects.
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

// prefixIfIndexable is remoteindex.PrefixOf, except for the segments that rounds of compaction work on.
func (p *Pass) prefixIfIndexable(e remotestate.Entry) (string, bool) {
	if state := p.compaction(); e.StartOffset < max(state.CleanOffset, state.GoalOffset) {
		return "", false
	}
	return remoteindex.PrefixOf(e)
}

// indexAgain follows the repair of one index, so that a repair of many does not take a whole history into memory.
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

// extended returns a batch's segments behind those of the index that it continues, and that index. If its object is lost or archived,
// or the segments would not be sorted, the batch begins a new one.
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

// takeOut makes sure that a living segment is in the shard's log, and not in an index.
func (p *Pass) takeOut(ctx context.Context, e remotestate.Entry) error {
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

// deleteIndex deletes the object last, and only after the log has recorded that its list is no longer needed.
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

// deleteIndexed deletes the objects of an index's segments. If that works only for some, the others take the index's place, so that
// the next pass does not begin anew.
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
