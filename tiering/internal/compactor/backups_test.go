package compactor

import (
	"errors"
	"testing"

	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// loseAll empties the bucket, puts some objects back, and looks for the substitutes of the living segments.
func (w *world) loseAll(backup []*object) error {
	var lost []remotestate.Entry
	for _, s := range w.spans() {
		lost = append(lost, s.Entry)
	}
	for _, o := range w.bucket() {
		w.remove(o)
	}
	for _, o := range backup {
		w.putBack(o)
	}
	_, err := w.newPass().AdoptSubstitutes(w.t.Context(), lost)
	return err
}

// withBackups returns a world that has dropped a tombstone, and its bucket before and after that was written.
func withBackups(t *testing.T) (w *world, withValue, withTombstone []*object) {
	w = newWorld(t)
	w.config.MaxCompactionLagMs = 1
	w.segment("a", "b", "b")
	w.compact(1)
	withValue = w.bucket()
	w.segment("a-")
	withTombstone = w.bucket()
	w.compact(1)
	w.compact(100)
	w.expect("b@2")
	return w, withValue, withTombstone
}

func TestABackupThatGivesTheSameTableIsUsed(t *testing.T) {
	w, _, backup := withBackups(t)
	w.must(w.loseAll(backup))
	w.expect("a@0 b@2 a-@3")
	if got := w.segments().Compaction().Erasure; got.Proven.Ms != 0 || got.ReturnedMs != 0 {
		t.Errorf("got %+v, want the key to be erased again, and no deletion undone", got)
	}
}

func TestAnOlderBackupIsServedOnlyOnCommand(t *testing.T) {
	w, backup, _ := withBackups(t)
	if err := w.loseAll(backup); !errors.Is(err, keeper.ErrOnlyOlder) {
		t.Fatalf("got %v, want %v", err, keeper.ErrOnlyOlder)
	}
	w.acceptsOlder = true
	w.must(w.loseAll(backup))
	w.expect("a@0 b@2")
	if got := w.segments().Compaction().Erasure; got.ReturnedMs != w.nowMs {
		t.Errorf("got %+v, want it to say that deletions may be undone", got)
	}
}

func TestALostSegmentIsReplacedByItsSources(t *testing.T) {
	w, _ := withTombstone(t, func(w *world) { w.pinnedMs = 0 })
	lost := w.spans()[0]
	w.remove(w.objectOf(lost))
	_, err := w.newPass().AdoptSubstitutes(t.Context(), []remotestate.Entry{lost.Entry})
	w.must(err)
	w.expect("a@0 b@1 a-@2")
}

func TestALostShardAdoptsTheNewestObjectsOfACopy(t *testing.T) {
	w := newWorld(t)
	w.config.MaxCompactionLagMs = 1
	w.segment("b")
	w.segment("a", "c")
	w.compact(1)
	old := w.bucket()
	w.segment("a-", "d")
	w.compact(1)
	w.mergeBytes = 1
	w.compact(100)
	w.expect("b@0 c@2 d@4")
	for _, o := range w.objects {
		w.putBack(o)
	}
	w.load(nil)
	w.must(w.pass())
	w.expect("b@0 c@2 d@4")
	if len(w.bucket()) <= len(old) {
		t.Error("the copy has no older objects")
	}
}
