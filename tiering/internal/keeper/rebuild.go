package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// footersAtOnce is how many segments of a lost index object are read at a time.
const footersAtOnce = 16

// rebuildLost rebuilds the indexes whose loss a read or an earlier pass has met.
func (p *Pass) rebuildLost(ctx context.Context) error {
	var failed []error
	for _, x := range p.view.Segments.Indexes() {
		if x.State != remotelog.CopyFinished || !p.Env.Indexes.NeedsRebuild(x.Object.ID) {
			continue
		}
		if _, err := remotestate.EntriesOf(x, p.loader(ctx)); !remoteindex.IsLost(err) {
			continue // Somebody has put it back.
		}
		_, err := p.rebuild(ctx, x)
		failed = append(failed, err)
	}
	return errors.Join(failed...)
}

// unlessLostIndex returns err, or nil if it is about a lost index object. Such an error recurs in each pass until the index is rebuilt, and
// the backoff after failed passes would delay the partition's copies.
func unlessLostIndex(err error) error {
	if failed, ok := errors.AsType[*remotestate.IndexError](err); ok && remoteindex.IsLost(failed) {
		return nil
	}
	return err
}

func (p *Pass) unreadableIndex() *remotestate.IndexError {
	for _, x := range p.view.Segments.Indexes() {
		if err := p.Env.Indexes.Failure(x.Object.ID); err != nil && x.State == remotelog.CopyFinished {
			return &remotestate.IndexError{Index: x, Err: err}
		}
	}
	return nil
}

// Rebuild replaces a lost index by the segments that the store has in its range, and by placeholders for the rest, which it returns.
// It writes nothing into the store. No other pass over the partition may be running.
func (p *Pass) Rebuild(ctx context.Context, x *remotelog.Index) (missing []remotestate.Entry, _ error) {
	if err := p.loadForRepair(ctx); err != nil {
		return nil, err
	}
	// Retention may have divided the index meanwhile, or a pass may have rebuilt it.
	for _, now := range p.view.Segments.Indexes() {
		if now.Object.ID == x.Object.ID && now.State == remotelog.CopyFinished {
			return p.rebuild(ctx, now)
		}
	}
	return nil, nil
}

func (p *Pass) rebuild(ctx context.Context, x *remotelog.Index) (missing []remotestate.Entry, _ error) {
	found, _, err := findIndexed(ctx, p.Env.Store, p.view.Segments, x, &p.leader.log, p.loader(ctx))
	if err != nil {
		return nil, fmt.Errorf("rebuild the index of offsets %d-%d of %s: %w", x.StartOffset, x.EndOffset, p.name(), err)
	}
	segments, whole := remotestate.ChainOf(x, found, p.leader.log.Start)
	if !whole {
		missing = remotestate.Remainder(placeholderOf(x), p.leader.log.Start, segments, p.Env.NewID)
	}
	if err := p.unindex(ctx, x, slices.Concat(segments, missing)); err != nil {
		return nil, err
	}
	p.Env.Logger.Warn("rebuilt a missing or damaged index object from its segments", "partition", p.name(),
		"key", p.Env.Store.IndexKey(&x.Object), "segments", len(segments), "missing_ranges", len(missing))
	if len(missing) > 0 {
		missing, err = p.AdoptSubstitutes(ctx, missing)
	}
	p.indexAgain(ctx)
	return missing, err
}

// Recover returns the segments of an index whose object is lost, by listing the store and reading the segments' footers. It changes nothing.
// all are the partition's recorded segments. whole reports whether the result has all of the index's offsets at or above from. If log is not
// nil, compacted objects are left out if their round relied on records that this log lacks.
func Recover(ctx context.Context, store objectstore.Manager, all remotestate.Segments, x *remotelog.Index, from int64,
	log *remotestate.Log, load remotestate.Loader,
) (segments []remotestate.Entry, whole bool, _ error) {
	found, archived, err := findIndexed(ctx, store, all, x, log, load)
	if err != nil {
		return nil, false, err
	}
	if len(archived) > 0 {
		return nil, false, archivedError(archived[0])
	}
	segments, whole = remotestate.ChainOf(x, found, from)
	return segments, whole, nil
}

func archivedError(o objectstore.Object) error {
	return &objectstore.Error{Kind: objectstore.ErrArchived, Op: "get", Key: o.Key}
}

// findIndexed lists and describes the objects that a lost index may have listed: those that begin in its range, and are recorded nowhere else.
func findIndexed(ctx context.Context, store objectstore.Manager, all remotestate.Segments, x *remotelog.Index, log *remotestate.Log,
	load remotestate.Loader,
) (found []remotestate.Entry, archived []objectstore.Object, _ error) {
	others, err := otherSegments(all, x, load)
	if err != nil {
		return nil, nil, err
	}
	var objects []objectstore.Object
	err = store.ListIndexed(ctx, &x.Object, func(o objectstore.Object) error {
		if s := o.Segment; s != nil && !others[s.ID] && x.StartOffset <= s.BaseOffset && s.BaseOffset <= x.EndOffset {
			objects = append(objects, o)
		}
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	described, archived, err := describeObjects(ctx, store, x.Object.Topic, objects)
	described = slices.DeleteFunc(described, func(f remotestate.Found) bool { return log != nil && !log.Has(f.Stamp.Reliance) })
	return remotestate.EntriesIn(described), archived, err
}

// describeObjects reads the footers of objects, in any order. It leaves out those that are missing or damaged.
func describeObjects(ctx context.Context, store objectstore.Manager, topic string, objects []objectstore.Object,
) (found []remotestate.Found, archived []objectstore.Object, _ error) {
	var mu sync.Mutex
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(footersAtOnce)
	for _, o := range objects {
		readers.Go(func() error {
			m, x, err := store.Describe(ctx, o)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				found = append(found, remotestate.Found{Entry: remotestate.EntryOf(RecordOf(topic, m, o.LastModified.UnixMilli())), Stamp: x.Stamp})
			case errors.Is(err, objectstore.ErrArchived):
				archived = append(archived, o)
			case !remoteindex.IsLost(err):
				return err
			}
			return nil
		})
	}
	err := readers.Wait()
	return found, archived, err
}

// otherSegments returns the ids of the recorded segments that do not belong to the index x, as far as they could be mistaken for its own. A
// partition that was tiered twice has two segments for the same offsets, of which only one is to be deleted.
//
// If an overlapping index has lost its object too, nothing tells whose a segment is. A living index then takes the segments first. If x is
// marked and the other index is living, this function fails until the other is rebuilt.
func otherSegments(all remotestate.Segments, x *remotelog.Index, load remotestate.Loader) (map[uuid.UUID]bool, error) {
	ids := map[uuid.UUID]bool{}
	for e := range all.All() {
		ids[e.ID] = true
	}
	for _, other := range all.Indexes() {
		if other.ID == x.ID || other.EndOffset < x.StartOffset || other.StartOffset > x.EndOffset {
			continue
		}
		entries, err := remotestate.EntriesOf(other, load)
		choosesFirst := other.State == remotelog.CopyFinished && x.State != remotelog.CopyFinished
		if err != nil && (choosesFirst || !remoteindex.IsLost(err)) {
			return nil, err
		}
		for _, e := range entries {
			ids[e.ID] = true
		}
	}
	return ids, nil
}
