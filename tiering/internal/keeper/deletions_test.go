package keeper

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// superseded is the Owner of a store that another cluster has claimed.
type superseded struct{}

func (superseded) ClaimState(context.Context) (remotestate.ClaimState, error) {
	return remotestate.Superseded, nil
}

func (superseded) MayDelete(context.Context, ...string) error { return ownership.ErrRefused }

// fourRemote has the offsets 0 to 39 in both tiers, and returns their segments.
func fourRemote(t *testing.T) (*world, []remotestate.Entry) {
	w := newWorld(t)
	w.leader.grow(47)
	w.mustRun()
	w.written = nil
	w.now = w.now.Add(90 * 24 * time.Hour)
	view, _ := w.View(t.Context(), partition)
	return w, slices.Collect(view.Segments.All())
}

// A mark would outlast a later take-over, and delete by the metadata of an old backup.
func TestOnlyTheOwnerMarksOrReleasesSegments(t *testing.T) {
	for name, do := range map[string]func(*world, *Pass) error{
		"a removal":        func(_ *world, p *Pass) error { return p.Remove(t.Context(), new(Lag), "a test") },
		"an unknown topic": func(_ *world, p *Pass) error { return p.Disown(t.Context(), new(Lag)) },
		"a log begins again": func(w *world, p *Pass) error {
			p.RestoreEpoch = 9
			*w.leader = fakeLeader{world: w, epoch: 9, epochs: []*storagev1.EpochStart{{Epoch: 9}}, end: 5}
			return p.Run(t.Context(), new(Lag))
		},
	} {
		w, _ := fourRemote(t)
		p := w.pass()
		p.Owner = superseded{}
		if err := do(w, p); err != nil || len(w.written) > 0 || len(w.checkBucket()) != 4 {
			t.Errorf("%s: got %v and the records %v, want neither", name, err, w.written)
		}
	}
}

func TestAnotherPassesUnfinishedCopyNeedsTheClaim(t *testing.T) {
	w := newWorld(t)
	w.leader.grow(15)
	w.fuse.left.Store(3)
	if err := w.run(); !errors.Is(err, errCrash) {
		t.Fatalf("got %v, want a crash during the copy", err)
	}
	w.fuse.left.Store(1 << 40)
	deletions := 0
	w.env.Store = &oddStore{Manager: w.store, deleted: func(int) error {
		deletions++
		return nil
	}}
	for want, o := range []Owner{superseded{}, soleOwner{}} {
		p := w.pass()
		p.Owner = o
		if err := p.Run(t.Context(), new(Lag)); err != nil || deletions != want {
			t.Errorf("%T: got %v and %d deletions, want %d", o, err, deletions, want)
		}
	}
}

func TestTheGraceOfReadersCountsFromTheExpiry(t *testing.T) {
	w, _ := fourRemote(t)
	w.config.RetentionMs = 1
	w.config.FileDeleteDelayMs = 60_000
	w.mustRun()
	if want := slices.Repeat([]string{"DELETE_SEGMENT_STARTED"}, 4); !slices.Equal(w.written, want) {
		t.Errorf("got %v, want %v", w.written, want)
	}
}

func TestADamagedSegmentStaysUntilItsNewCopyIsComplete(t *testing.T) {
	for name, hinder := range map[string]func(leader, follower *fakeLeader){
		"nothing":                   func(_, _ *fakeLeader) {},
		"the replica starts later":  func(_, follower *fakeLeader) { follower.local = 11 },
		"the replica ends earlier":  func(_, follower *fakeLeader) { follower.grow(19) },
		"its segment is active":     func(_, follower *fakeLeader) { follower.grow(20) },
		"a transaction is open":     func(leader, _ *fakeLeader) { leader.stable = 19 },
		"the new copy is corrupted": func(_, follower *fakeLeader) { follower.damage = true },
	} {
		w, segments := fourRemote(t)
		w.leader.stable = 20
		follower := *w.leader
		follower.local = 10
		hinder(w.leader, &follower)
		_, err := w.pass().Restore(t.Context(), segments[1], []Node{{Tier: &follower}})
		view, _ := w.View(t.Context(), partition)
		_, kept, _ := view.Segments.Find(segments[1].ID, segments[1].StartOffset, nil)
		if want := name != "nothing"; kept != want || (err != nil) != want || len(w.checkBucket()) != 4 {
			t.Errorf("%s: got kept=%t and %v, want kept=%t", name, kept, err, want)
		}
		// After this error, fsck may forget the segment.
		if want := strings.HasPrefix(name, "the replica"); errors.Is(err, ErrNoReplica) != want {
			t.Errorf("%s: got %v, want ErrNoReplica: %t", name, err, want)
		}
	}
}

// Replicas roll at different offsets, so the last record of a remote segment may be the first of a local one.
func TestANewCopyHasTheLastRecordToo(t *testing.T) {
	w, segments := fourRemote(t)
	longer := *segments[1].Segment
	longer.EndOffset = 20
	segments[1].Segment = &longer
	_, err := w.pass().Restore(t.Context(), segments[1], []Node{{Tier: w.leader}})
	if err != nil || !slices.Contains(w.written, "COPY_SEGMENT_STARTED 20-29") {
		t.Errorf("got %v and the records %v, want a copy of offset 20", err, w.written)
	}
}

func TestForgettingASegmentHidesNoOtherRecords(t *testing.T) {
	t.Run("the leader has them", func(t *testing.T) {
		w, segments := fourRemote(t)
		if err := w.pass().Forget(t.Context(), segments[0:1], new(Lag)); err != nil || w.leader.start != 0 {
			t.Errorf("got %v and the start %d, want 0", err, w.leader.start)
		}
	})
	t.Run("an earlier object may turn up again", func(t *testing.T) {
		w, segments := fourRemote(t)
		w.leader.local = 40
		if err := w.pass().giveUp(t.Context(), segments[:1], "a test"); err != nil {
			t.Fatal(err)
		}
		if err := w.pass().Forget(t.Context(), segments[2:3], new(Lag)); err != nil || w.leader.start != 0 {
			t.Errorf("got %v and the start %d, want 0", err, w.leader.start)
		}
	})
	t.Run("the topic is not tiered", func(t *testing.T) {
		w, segments := fourRemote(t)
		w.leader.local = 40
		w.config.RemoteStorageEnable = false
		if err := w.pass().Forget(t.Context(), segments[0:1], new(Lag)); err != nil || w.leader.start != 0 {
			t.Errorf("got %v and the start %d, want 0", err, w.leader.start)
		}
	})
}

func TestALeaderKeepsTheLocalCopyOfAForgottenSegment(t *testing.T) {
	w, segments := fourRemote(t)
	if err := w.pass().Forget(t.Context(), segments[3:4], new(Lag)); err != nil || w.leader.remoteEnd != 30 {
		t.Errorf("got %v and the remote end %d, want 30, above which local retention deletes nothing", err, w.leader.remoteEnd)
	}
}

// unlistable is a store that fails only listings.
type unlistable struct{ objectstore.Manager }

func (unlistable) ListObjects(context.Context, objectstore.Scope, func(objectstore.Object) error) error {
	return objectstore.ErrTransient
}

// The offsets that the metadata lacks may be younger than the segments behind them.
func TestNothingExpiresBeforeAGapHasBeenSearched(t *testing.T) {
	w, segments := fourRemote(t)
	if err := w.pass().giveUp(t.Context(), segments[:1], "a test"); err != nil {
		t.Fatal(err)
	}
	w.leader.local = 40
	w.config.RetentionMs = 1
	w.env.Store = unlistable{w.store}
	if err := w.run(); !errors.Is(err, objectstore.ErrTransient) || w.leader.start != 0 || len(w.checkBucket()) != 3 {
		t.Errorf("got %v and the start %d, want the store's error and 0", err, w.leader.start)
	}
}

func TestAReplicaWithoutTheRecordsDoesNotHideOneThatHasThem(t *testing.T) {
	w, segments := fourRemote(t)
	active := *w.leader
	lacking := *w.leader
	active.grow(20)
	lacking.local = 40
	_, err := w.pass().Restore(t.Context(), segments[1], []Node{{Tier: &active}, {Tier: &lacking}})
	if err == nil || errors.Is(err, ErrNoReplica) {
		t.Errorf("got %v, want an error after which the segment is not forgotten", err)
	}
}
