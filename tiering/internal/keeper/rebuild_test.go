package keeper

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

func (w *indexWorld) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// takeAway loses the objects of segments, and returns the function that puts them back.
func (w *indexWorld) takeAway(entries ...remotestate.Entry) (putBack func()) {
	objects := w.store.Objects(objectstore.ForSegments)
	saved := map[string][]byte{}
	for _, e := range entries {
		data, err := objects.Get(w.t.Context(), w.keyOf(e), 0, 1<<20)
		w.must(err)
		saved[w.keyOf(e)] = data
		w.lose(w.keyOf(e))
	}
	return func() {
		for key, data := range saved {
			w.must(objects.Put(w.t.Context(), key, data))
		}
	}
}

// loseIndex loses an index object, and lets a read find that out.
func (w *indexWorld) loseIndex(position int) {
	x := w.segments().Indexes()[position]
	w.lose(w.store.IndexKey(&x.Object))
	remotestate.EntriesOf(x, w.env.Indexes.Loader(w.t.Context()))
}

// expectMissing runs passes, and returns the placeholders.
func (w *indexWorld) expectMissing(want string) (missing []remotestate.Entry) {
	w.t.Helper()
	w.settle()
	var ranges []string
	for _, e := range w.entries() {
		if remotestate.IsPlaceholder(e.SizeBytes) {
			missing = append(missing, e)
			ranges = append(ranges, offsetsOf(e.Segment))
		}
	}
	if got := fmt.Sprint(ranges); got != want || w.lag.LostOffsets > 0 || w.lag.UnreadableIndex != nil {
		w.t.Fatalf("got the missing ranges %s and the lag %+v, want %s and nothing skipped", got, w.lag, want)
	}
	return missing
}

func TestOffsetsOfALostIndexAreGivenUpOnlyOnRequest(t *testing.T) {
	w := newIndexWorld(t, 20)
	all := w.entries()
	w.takeAway(all[0], all[1], all[4], all[7])
	w.loseIndex(0)
	w.must(w.pass().Forget(t.Context(), w.expectMissing("[0-19 40-49 70-79]"), &w.lag))
	w.settle()
	w.expect(20, 200, 40, 70)
	if w.lag.LostOffsets != 20 || w.leader.start != 20 {
		t.Errorf("got %d lost offsets and the log start offset %d, want 20 for both", w.lag.LostOffsets, w.leader.start)
	}
}

func TestAMissingRangeShrinksAsItsRecordsTurnUp(t *testing.T) {
	w := newIndexWorld(t, 20)
	all := w.entries()
	putBackOne := w.takeAway(all[11])
	putBackRest := w.takeAway(all[9], all[10], all[12], all[13])
	w.takeAway(all[14:16]...)
	w.loseIndex(1)

	follower := *w.leader
	follower.local = 140
	if _, err := w.pass().Restore(t.Context(), w.expectMissing("[90-159]")[0], []Node{{Tier: &follower}, {Tier: &follower}}); !errors.Is(err, ErrNoReplica) {
		t.Fatalf("got %v, want %v", err, ErrNoReplica)
	}
	putBackOne()
	_, err := w.pass().AdoptSubstitutes(t.Context(), w.expectMissing("[90-139]"))
	w.must(err)
	putBackRest()
	_, err = w.pass().AdoptSubstitutes(t.Context(), w.expectMissing("[90-109 120-139]"))
	w.must(err)
	w.expectMissing("[]")
	w.expect(0, 200)
}

func TestAMissingRangeExpires(t *testing.T) {
	w := newIndexWorld(t, 20)
	w.takeAway(w.entries()[6:8]...)
	w.loseIndex(0)
	w.expectMissing("[60-79]")
	w.keepFrom(70)
	w.expectMissing("[60-79]")
	w.keepFrom(80)
	w.expectMissing("[]")
	w.expect(80, 200)
}

func TestABucketFromBeforeARepairIsUsed(t *testing.T) {
	w := newIndexWorld(t, 20)
	putBack := w.takeAway(w.entries()[3])
	follower := *w.leader
	follower.local = 0
	_, err := w.pass().Restore(t.Context(), w.entries()[3], []Node{{Tier: &follower}})
	w.must(err)
	w.takeAway(w.entries()[3])
	putBack()
	_, err = w.pass().AdoptSubstitutes(t.Context(), w.entries()[3:4])
	w.must(err)
	w.settle()
	w.expect(0, 200)
}

// The owner of the bucket has replaced an index object, and expired some segments, since the disks were copied.
func TestACopyOfOlderDisksRebuildsWithoutWriting(t *testing.T) {
	w := newIndexWorld(t, 20)
	w.takeAway(w.entries()[:2]...)
	w.loseIndex(0)
	before := w.counted.puts
	p := w.pass()
	p.Owner = fixedOwner{remotestate.Superseded}
	w.must(p.Run(t.Context(), &w.lag))
	if got := w.entries(); len(got) != 19 || offsetsOf(got[0].Segment) != "0-19" || w.counted.puts != before {
		t.Errorf("got %d segments and %d uploads, want a placeholder, 18 segments and no upload", len(got), w.counted.puts-before)
	}
}

// archivingStore cannot read the segment at one offset.
type archivingStore struct {
	objectstore.Manager
	baseOffset int64
}

func (s archivingStore) Describe(ctx context.Context, o objectstore.Object) (*objectstore.SegmentMetadata, *objectstore.Indexes, error) {
	if o.Segment.BaseOffset == s.baseOffset {
		return nil, nil, objectstore.ErrArchived
	}
	return s.Manager.Describe(ctx, o)
}

func TestAnArchivedSegmentHidesNoOtherOfALostIndex(t *testing.T) {
	w := newIndexWorld(t, 20)
	w.env.Store = archivingStore{w.counted, 30}
	w.loseIndex(0)
	if err := w.run(); !errors.Is(err, objectstore.ErrArchived) {
		t.Errorf("got %v, want %v", err, objectstore.ErrArchived)
	}
	w.expectMissing("[30-39]")
}

func TestGivingUpARangeCostsAsMuchAsOneSegment(t *testing.T) {
	cost := func(segments int) (records int) {
		w := newIndexWorld(t, 20)
		w.env.Needed = func(context.Context, string, uuid.UUID, time.Time) bool { return true }
		w.written = nil
		w.must(w.pass().Forget(t.Context(), w.entries()[:segments], &w.lag))
		if marked := w.segments().Total(remotelog.DeleteStarted).Segments; marked != int64(segments) || w.leader.start != 10*marked {
			t.Errorf("got %d marked segments and the log start offset %d after giving up %d", marked, w.leader.start, segments)
		}
		return len(w.written)
	}
	if one, seven, twoIndexes := cost(1), cost(7), cost(15); seven != one || twoIndexes != 2*one {
		t.Errorf("got %d records for one segment, %d for seven and %d for those of two indexes, want the same for each index", one, seven, twoIndexes)
	}
}

// releasedStore writes no end offset into footers, as releases before 1.0.
type releasedStore struct{ objectstore.Manager }

func (s releasedStore) CopyLogSegmentData(ctx context.Context, m *objectstore.SegmentMetadata, d *objectstore.SegmentData) ([]byte, error) {
	endless := *m
	endless.EndOffset = m.BaseOffset - 1
	return s.Manager.CopyLogSegmentData(ctx, &endless, d)
}

func TestACompactedTailIsNoMissingRange(t *testing.T) {
	for want, released := range map[string]bool{"[]": true, "[40-49]": false} {
		w := newIndexWorld(t, 0)
		if released {
			w.env.Store = releasedStore{w.counted}
		}
		w.leader.compactedTail = 3
		w.leader.grow(105)
		w.settle()
		w.leader.local = 100
		if !released {
			w.takeAway(w.entries()[4])
		}
		w.loseIndex(0)
		w.expectMissing(want)
	}
}
