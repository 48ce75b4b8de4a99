package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// indexStore counts the requests for index objects, and lets them fail.
type indexStore struct {
	objectstore.Manager
	fuse                  *fuse
	puts, gets, deletes   int
	putErr, deleteRefusal error
}

func (s *indexStore) PutIndex(ctx context.Context, o *remotelog.IndexObject, data []byte) error {
	s.puts++
	if err := errors.Join(s.putErr, s.fuse.step("before an index object")); err != nil {
		return err
	}
	err := s.Manager.PutIndex(ctx, o, data)
	return errors.Join(err, s.fuse.step("after an index object"))
}

func (s *indexStore) FetchIndex(ctx context.Context, o *remotelog.IndexObject) (remotelog.Rows, error) {
	s.gets++
	return s.Manager.FetchIndex(ctx, o)
}

func (s *indexStore) DeleteObjects(ctx context.Context, keys []string) []error {
	s.deletes++
	if s.deleteRefusal != nil {
		return []error{s.deleteRefusal}
	}
	return s.Manager.DeleteObjects(ctx, keys)
}

// indexWorld is a converted cluster, whose index objects have up to eight segments.
type indexWorld struct {
	*world
	counted *indexStore
	lag     Lag
}

func newIndexWorld(t *testing.T, segments int64) *indexWorld {
	w := &indexWorld{world: newWorld(t)}
	w.counted = &indexStore{Manager: w.store, fuse: &w.fuse}
	w.env.Store = w.counted
	w.restart()
	w.leader.grow(10*segments + 5)
	w.settle()
	w.leader.local = 10 * segments
	return w
}

// restart empties the cache.
func (w *indexWorld) restart() { w.env.Indexes = remoteindex.NewCache(w.counted, 1<<20) }

func (w *indexWorld) pass() *Pass {
	p := w.world.pass()
	p.IndexSegments = 2
	return p
}

func (w *indexWorld) run() error { return w.pass().Run(w.t.Context(), &w.lag) }

func (w *indexWorld) settle() {
	w.t.Helper()
	for range 3 {
		if err := w.run(); err != nil {
			w.t.Fatal(err)
		}
	}
}

// keepFrom lets the records below an offset be too old.
func (w *indexWorld) keepFrom(offset int64) { w.config.RetentionMs = w.now.UnixMilli() - 1000 - offset }

func (w *indexWorld) segments() remotestate.Segments { return w.machine.Segments(partition) }

func (w *indexWorld) entries() (entries []remotestate.Entry) {
	w.t.Helper()
	for e, err := range w.segments().Walk(remoteindex.Fetch(w.t.Context(), w.store)) {
		if err != nil {
			w.t.Fatal(err)
		}
		entries = append(entries, e)
	}
	return entries
}

func (w *indexWorld) keys() (keys []string) {
	w.t.Helper()
	err := w.store.ListObjects(w.t.Context(), objectstore.Scope{Partition: objectstore.AllPartitions}, func(o objectstore.Object) error {
		keys = append(keys, o.Key)
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
	slices.Sort(keys)
	return keys
}

func (w *indexWorld) keyOf(e remotestate.Entry) string {
	key, _ := w.store.ObjectKey(SegmentMetadata(&e))
	return key
}

// expect wants the store to have exactly what the shard knows, nothing to wait for deletion, and segments from one offset up to another.
func (w *indexWorld) expect(start, end int64, without ...int64) {
	w.t.Helper()
	var keys []string
	var got, want []int64
	for _, e := range w.entries() {
		keys = append(keys, w.keyOf(e))
		got = append(got, e.StartOffset)
	}
	for _, x := range w.segments().Indexes() {
		keys = append(keys, w.store.IndexKey(&x.Object))
		if x.State != remotelog.CopyFinished {
			w.t.Fatalf("an index is still %s", x.State)
		}
	}
	for at := start; at < end; at += 10 {
		if !slices.Contains(without, at) {
			want = append(want, at)
		}
	}
	slices.Sort(keys)
	if !slices.Equal(got, want) || !slices.Equal(w.keys(), keys) {
		w.t.Fatalf("got segments at %v, want %v; the store has %v, the shard %v", got, want, w.keys(), keys)
	}
}

func (w *indexWorld) lose(keys ...string) {
	w.t.Helper()
	if errs := w.store.DeleteObjects(w.t.Context(), keys); errs != nil {
		w.t.Fatal(errs)
	}
	w.restart()
}

func TestOldSegmentsLeaveTheShard(t *testing.T) {
	w := newIndexWorld(t, 0)
	for end := int64(10); end <= 300; end += 10 {
		w.leader.grow(end + 5)
		w.settle()
		w.expect(0, end)
		if logged, indexes := len(slices.Collect(w.segments().All())), len(w.segments().Indexes()); logged > 2 || int64(indexes) > end/80+1 {
			t.Fatalf("up to offset %d the shard has %d segments and %d indexes", end, logged, indexes)
		}
	}
	w.restart()
	w.keepFrom(0)
	w.config.RetentionBytes = 1 << 40
	before := *w.counted
	w.settle()
	if *w.counted != before || w.lag.RemoteSegments != 30 {
		t.Errorf("idle passes: got %+v and %d segments, want %+v and 30", *w.counted, w.lag.RemoteSegments, before)
	}
}

func TestOnlyAConvertedOwnerIndexes(t *testing.T) {
	w := newIndexWorld(t, 0)
	w.leader.grow(105)
	w.mustRun()
	p := w.pass()
	p.Owner = fixedOwner{remotestate.RestoredUnclaimed}
	if err := p.Run(t.Context(), &w.lag); err != nil || len(w.checkBucket()) != 10 || w.counted.puts > 0 {
		t.Errorf("got %v and %d index objects, want neither", err, w.counted.puts)
	}
}

type fixedOwner struct{ claimState remotestate.ClaimState }

func (o fixedOwner) ClaimState(context.Context) (remotestate.ClaimState, error) {
	return o.claimState, nil
}
func (fixedOwner) MayDelete(context.Context, ...string) error { return nil }

// TestIndexingSurvivesACrashAtEachStep converts, replaces an object, expires whole and in part, and deletes.
func TestIndexingSurvivesACrashAtEachStep(t *testing.T) {
	for name, tt := range map[string]struct {
		do         func(w *indexWorld) error
		start, end int64
	}{
		"a conversion": {func(w *indexWorld) error { return w.run() }, 0, 130},
		"an expiry": {func(w *indexWorld) error {
			w.keepFrom(90)
			return w.run()
		}, 90, 130},
		"a removal": {func(w *indexWorld) error { return w.pass().Remove(t.Context(), &w.lag, "a test") }, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for step, crashed := int64(0), true; crashed; step++ {
				w := newIndexWorld(t, 11)
				w.leader.grow(135)
				w.mustRun()
				w.fuse.left.Store(step)
				err := tt.do(w)
				crashed = w.fuse.left.Load() < 0
				if !crashed && err != nil {
					t.Fatal(err)
				}
				w.fuse.left.Store(1 << 40)
				w.restart()
				for range 3 {
					if err := tt.do(w); err != nil {
						t.Fatalf("after a crash at step %d: %v", step, err)
					}
				}
				w.expect(tt.start, tt.end)
			}
		})
	}
}

func TestAFullBucketCanBeEmptied(t *testing.T) {
	w := newIndexWorld(t, 20)
	w.counted.putErr = objectstore.ErrRejected
	w.config.FileDeleteDelayMs = 1000
	w.leader.grow(245)
	w.mustRun()
	before := w.counted.puts
	for range 10 {
		w.run()
	}
	if got := w.counted.puts - before; got != maxFailedIndexes {
		t.Errorf("got %d attempts, want %d until their leftovers are deleted", got, maxFailedIndexes)
	}
	w.keepFrom(110)
	w.config.FileDeleteDelayMs = 0
	w.run()
	w.expect(110, 240)
}

func TestPointsKeepIndexObjectsAndTheirSegments(t *testing.T) {
	w := newIndexWorld(t, 11)
	cut := w.now
	inPoint := w.keys()
	w.env.Needed = func(_ context.Context, _ string, _ uuid.UUID, marked time.Time) bool { return marked.After(cut) }
	w.now = w.now.Add(time.Second)
	w.leader.grow(205)
	w.keepFrom(90)
	w.settle()
	for _, key := range inPoint {
		if !slices.Contains(w.keys(), key) {
			t.Errorf("%s is gone", key)
		}
	}
	if w.lag.DeleteSegments != 9 || w.lag.RemoteSegments != 11 {
		t.Errorf("got %d marked and %d remote segments, want 9 and 11", w.lag.DeleteSegments, w.lag.RemoteSegments)
	}
	cut = w.now
	w.settle()
	w.expect(90, 200)
}

func TestALockedBucketKeepsReplacedIndexObjectsQuietly(t *testing.T) {
	w := newIndexWorld(t, 3)
	w.counted.deleteRefusal = objectstore.ErrCredentials
	w.leader.grow(55)
	w.settle()
	if w.counted.deletes != 1 || w.lag.DeleteFailure != "" {
		t.Errorf("got %d attempts and the failure %q, want one and none", w.counted.deletes, w.lag.DeleteFailure)
	}
	w.counted.deleteRefusal = nil
	w.now = w.now.Add(refusedPause)
	w.settle()
	w.expect(0, 50)

	w.counted.deleteRefusal = objectstore.ErrCredentials
	if err := w.pass().Remove(t.Context(), &w.lag, "a test"); err == nil || !w.lag.DeleteRefused {
		t.Errorf("a removal: got %v, want the refusal", err)
	}
}

// keepingStore agrees to the deletion of segments, and keeps them.
type keepingStore struct{ objectstore.Manager }

func (keepingStore) DeleteLogSegmentData(context.Context, []*objectstore.SegmentMetadata) []error {
	return nil
}

func TestAPurgedSegmentIsKnownUntilItIsSeenToBeGone(t *testing.T) {
	w := newIndexWorld(t, 11)
	purge := func() error {
		p := w.pass()
		p.Purged = true
		return p.Remove(t.Context(), &w.lag, "a test")
	}
	w.env.Store = keepingStore{w.counted}
	if err := purge(); err == nil || !w.lag.DeleteRefused {
		t.Fatalf("got %v, want a refusal", err)
	}
	w.env.Store = w.counted
	if err := purge(); err != nil {
		t.Fatal(err)
	}
	w.expect(0, 0)
}

func TestALostIndexObjectIsRebuiltFromFooters(t *testing.T) {
	for name, damage := range map[string]func(w *indexWorld, key string){
		"missing": func(w *indexWorld, key string) { w.lose(key) },
		"damaged": func(w *indexWorld, key string) {
			w.lose(key)
			w.store.Objects(objectstore.ForSegments).Put(t.Context(), key, make([]byte, 1000))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newIndexWorld(t, 20)
			before := w.entries()
			damage(w, w.store.IndexKey(&w.segments().Indexes()[0].Object))
			w.keepFrom(30)
			if err := w.run(); !remoteindex.IsLost(err) || w.leader.start != 0 || w.lag.UnreadableIndex == nil {
				t.Fatalf("got %v, the log start offset %d and %v, want the loss, and nothing expired", err, w.leader.start, w.lag.UnreadableIndex)
			}
			w.settle()
			w.expect(30, 200)
			for i, e := range w.entries() {
				if got, want := fmt.Sprint(SegmentMetadata(&e)), fmt.Sprint(SegmentMetadata(&before[3+i])); got != want {
					t.Errorf("got %s, want %s", got, want)
				}
			}
		})
	}
}

// Tiering was switched off and on while points kept the first copies, so two indexes have the same offsets.
func TestALostMarkedIndexTakesNoLivingSegmentWithIt(t *testing.T) {
	w := newIndexWorld(t, 9)
	w.env.Needed = func(context.Context, string, uuid.UUID, time.Time) bool { return true }
	if err := w.pass().Remove(t.Context(), &w.lag, "a test"); err != nil {
		t.Fatal(err)
	}
	marked := w.segments().Indexes()[0]
	w.leader.local = 0
	w.settle()
	w.lose(w.store.IndexKey(&marked.Object))
	w.env.Needed = nil
	w.settle()
	w.expect(0, 90)
}

func TestAnIndexedSegmentIsRestoredForgottenAndAdopted(t *testing.T) {
	w := newIndexWorld(t, 20)
	damaged := w.entries()[3]
	follower := *w.leader
	follower.local = 0
	if _, err := w.pass().Restore(t.Context(), damaged, []Node{{Tier: &follower}}); err != nil {
		t.Fatal(err)
	}
	w.settle()
	w.expect(0, 200)
	if w.entries()[3].ID == damaged.ID {
		t.Fatal("the damaged segment is still there")
	}

	missing := w.entries()[10]
	objects := w.store.Objects(objectstore.ForSegments)
	saved, err := objects.Get(t.Context(), w.keyOf(missing), 0, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.pass().Forget(t.Context(), []remotestate.Entry{missing}, &w.lag); err != nil {
		t.Fatal(err)
	}
	w.settle()
	w.expect(0, 200, 100)

	objects.Put(t.Context(), w.keyOf(missing), saved)
	w.lag = Lag{}
	w.settle()
	w.expect(0, 200)
}

func TestAnUncleanElectionCutsAnIndex(t *testing.T) {
	w := newIndexWorld(t, 20)
	*w.leader = fakeLeader{
		world: w.world, epoch: 6, local: 115, end: 115, stable: 115,
		epochs: []*storagev1.EpochStart{{Epoch: 2}, {Epoch: 4, StartOffset: 25}, {Epoch: 6, StartOffset: 115}},
	}
	w.settle()
	w.expect(0, 200)
	if w.leader.remoteEnd != 115 {
		t.Fatalf("got the remote end %d, want 115", w.leader.remoteEnd)
	}
	w.keepFrom(150)
	w.settle()
	w.expect(150, 200)
	if w.leader.start != 115 {
		t.Errorf("got the log start offset %d, want 115", w.leader.start)
	}
}

// throttledStore deletes one segment with each call, and counts the deletions that it is asked for.
type throttledStore struct {
	objectstore.Manager
	asked int
}

func (s *throttledStore) DeleteLogSegmentData(ctx context.Context, segments []*objectstore.SegmentMetadata) []error {
	s.asked += len(segments)
	errs := slices.Repeat([]error{objectstore.ErrThrottled}, len(segments))
	errs[0] = objectstore.FirstFailure(s.Manager.DeleteLogSegmentData(ctx, segments[:1]))
	return objectstore.AnyFailed(errs)
}

func TestAThrottledDeletionOfAnIndexKeepsItsProgress(t *testing.T) {
	const segments = 8
	for _, deleted := range []bool{false, true} {
		w := newIndexWorld(t, segments)
		store := &throttledStore{Manager: w.counted}
		w.env.Store = store
		w.config.FileDeleteDelayMs = 0
		w.keepFrom(10 * segments)
		for range segments + 2 {
			if p := w.pass(); deleted {
				p.Deleted = true
				p.Remove(t.Context(), &w.lag, "a test")
			} else {
				p.Run(t.Context(), &w.lag)
			}
		}
		if left := w.keys(); len(left) > 0 || store.asked > segments*(segments+1)/2 {
			t.Errorf("topic deleted: %t: got %d deletions, and %q is left; want none that repeats a success, and nothing", deleted, store.asked, left)
		}
	}
}
