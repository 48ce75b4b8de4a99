package tiering

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/passes"
)

// read reads from the remote tier of the first partition, and returns the offset of the first batch.
func (w *world) read(ctx context.Context, edit func(*tieringv1.ReadRequest)) (int64, errcode.Code) {
	q := &tieringv1.ReadRequest{TopicId: tieredID[:], Epoch: -1, MaxBytes: 1 << 20, MinOne: true}
	edit(q)
	got, err := w.s.reads.Read(ctx, q)
	if err != nil {
		return -1, errcode.Of(err)
	}
	defer got.Records.Release()
	data := got.Records.Buffers.Materialize()
	if got.EndOffset <= q.GetFetchOffset() || len(data) < recordbatch.HeaderSize {
		w.t.Fatalf("%d bytes up to %d", len(data), got.EndOffset)
	}
	return recordbatch.Header(data).BaseOffset(), errcode.None
}

func (w *world) expectRead(what string, want int64, code errcode.Code, edit func(*tieringv1.ReadRequest)) {
	w.t.Helper()
	if got, c := w.read(w.t.Context(), edit); got != want || c != code {
		w.t.Errorf("%s: offset %d, %s, want %d, %s", what, got, c.Name(), want, code.Name())
	}
}

// copied plays a test after two segments have become remote and local records below 20 have gone.
func copied(t *testing.T, play func(w *world), properties ...string) {
	run(t, func(w *world) {
		w.node.end = 25
		w.round()
		w.node.set(func() { w.node.local = 20 })
		play(w)
	}, properties...)
}

// deleteObject takes the object of the segment that begins at an offset away, and what was kept of it.
func (w *world) deleteObject(base int64) {
	w.t.Helper()
	inventory := w.s.store.Manager()
	for e := range w.view(tiered).Segments.All() {
		if e.StartOffset == base {
			m := keeper.SegmentMetadata(&e)
			key, err := inventory.ObjectKey(m)
			if err != nil {
				w.t.Fatal(err)
			}
			if errs := inventory.DeleteObjects(w.t.Context(), []string{key}); errs != nil {
				w.t.Fatalf("Delete returned %v, want no errors", errs)
			}
			w.s.store.Reader().Forget(m)
		}
	}
}

func at(offset int64) func(*tieringv1.ReadRequest) {
	return func(q *tieringv1.ReadRequest) { q.FetchOffset = offset }
}

func TestReads(t *testing.T) {
	copied(t, func(w *world) {
		w.expectRead("the first", 0, errcode.None, at(0))
		w.expectRead("the last", 19, errcode.None, at(19))
		asked := w.node.describes
		w.expectRead("within", 7, errcode.None, at(7))
		if w.node.describes != asked {
			t.Error("the leader was asked again")
		}
		w.expectRead("in its epoch", 7, errcode.None, func(q *tieringv1.ReadRequest) {
			q.FetchOffset = 7
			q.Epoch = 0
		})
		w.expectRead("in another epoch", -1, errcode.OffsetOutOfRange, func(q *tieringv1.ReadRequest) {
			q.FetchOffset = 7
			q.Epoch = 1
		})
		w.expectRead("behind the remote part", -1, errcode.OffsetOutOfRange, at(20))
		w.expectRead("no topic id", -1, errcode.InvalidRequest, func(q *tieringv1.ReadRequest) { q.TopicId = []byte{1} })
		if n := w.s.reads.CountersOf(tiered).FetchErrors.Load(); n != 0 {
			t.Errorf("%d reads count as failed", n)
		}
		if n := w.s.reads.CountersOf(tiered).Fetches.Load(); n != 6 {
			t.Errorf("%d reads count, want 6", n)
		}
		// Another leader has cut the log in the second segment.
		w.node.set(func() {
			w.node.epoch = 1
			w.node.epochs = []*storagev1.EpochStart{{}, {Epoch: 1, StartOffset: 15}}
		})
		w.expectRead("what both leaders have", 12, errcode.None, func(q *tieringv1.ReadRequest) {
			q.FetchOffset = 12
			q.LeaderEpoch = 1
		})
		w.expectRead("what only the old one had", -1, errcode.OffsetOutOfRange, func(q *tieringv1.ReadRequest) {
			q.FetchOffset = 16
			q.LeaderEpoch = 1
		})
		// No leader can be asked.
		w.node.set(func() { w.node.err = errors.New("away") })
		w.expectRead("without a leader", -1, errcode.LeaderNotAvailable, func(q *tieringv1.ReadRequest) {
			q.FetchOffset = 12
			q.LeaderEpoch = 2
		})
		if n := w.s.reads.CountersOf(tiered).FetchErrors.Load(); n != 1 {
			t.Errorf("%d reads count as failed, want 1", n)
		}
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
		defer cancel()
		if _, code := w.read(ctx, func(q *tieringv1.ReadRequest) { q.MetadataOffset = 1 << 40 }); code == errcode.None || ctx.Err() == nil {
			t.Errorf("metadata that has not come yet: %s", code.Name())
		}
		w.push(&metarecord.ShardRecord{Kind: int8(metadata.RemoteLogShard), Shard: 0, Owner: 2, Epoch: 6},
			&metarecord.ShardRecord{Kind: int8(metadata.RemoteLogShard), Shard: 1, Owner: 2, Epoch: 6})
		w.expectRead("another's shard", -1, errcode.NotCoordinator, at(0))
	})
}

func TestAbortMarkerBeyondTheReadAhead(t *testing.T) {
	run(t, func(w *world) {
		// Version, then producer id, first offset, marker offset and last stable offset.
		index, _ := binary.Append([]byte{0, 0}, binary.BigEndian, []int64{7, 3, 55, 56})
		w.node.end = 75
		w.node.txnIndexes = map[int64][]byte{50: index}
		w.round()
		for _, offset := range []int64{3, 45, 52} {
			got, err := w.s.reads.Read(w.t.Context(), &tieringv1.ReadRequest{
				TopicId: tieredID[:], FetchOffset: offset, Epoch: -1, MaxBytes: 1, MinOne: true, ReadCommitted: true,
			})
			if err != nil {
				w.t.Fatal(err)
			}
			got.Records.Release()
			if want := []storage.AbortedTransaction{{ProducerID: 7, FirstOffset: 3}}; !slices.Equal(got.AbortedTransactions, want) {
				w.t.Errorf("offset %d: got %v, want %v", offset, got.AbortedTransactions, want)
			}
		}
	}, "rsm.config.read.ahead.max.bytes", "0")
}

// TestReadsOfWhatIsGone: a segment that has expired is out of range, one that should be there is an error, and the others are read.
func TestReadsOfWhatIsGone(t *testing.T) {
	copied(t, func(w *world) {
		w.deleteObject(0)
		w.expectRead("lost", -1, errcode.UnknownServerError, at(3))
		w.expectRead("another segment", 13, errcode.None, at(13))
		if n := w.s.reads.CountersOf(tiered).FetchErrors.Load(); n != 1 {
			t.Errorf("%d reads count as failed, want 1", n)
		}
		// What this read had found has expired before it came to the store.
		first := slices.Collect(w.view(tiered).Segments.All())[0]
		w.node.set(func() { w.node.start = 10 })
		w.write(&remotelog.SegmentUpdate{Topic: "tiered", Partition: tiered, ID: first.ID, State: remotelog.DeleteStarted})
		o, err := w.s.shards.Of(tiered)
		if err != nil {
			t.Fatal(err)
		}
		if err := w.s.reads.ErrorOfRead(w.t.Context(), o, tiered, 3, objectstore.ErrNotFound); errcode.Of(err) != errcode.OffsetOutOfRange {
			t.Errorf("expired meanwhile: %v", err)
		}
		if err := w.s.reads.ErrorOfRead(w.t.Context(), o, tiered, 13, objectstore.ErrNotFound); errcode.Of(err) != errcode.UnknownServerError {
			t.Errorf("lost meanwhile: %v", err)
		}
		if err := w.s.reads.ErrorOfRead(w.t.Context(), o, tiered, 3, objectstore.ErrTransient); errcode.Of(err) != errcode.KafkaStorageError {
			t.Errorf("the store is away: %v", err)
		}
		ctx, cancel := context.WithCancel(w.t.Context())
		cancel()
		if err := w.s.reads.ErrorOfRead(ctx, o, tiered, 13, context.Canceled); !errors.Is(err, context.Canceled) || errcode.Of(err) == errcode.KafkaStorageError {
			t.Errorf("given up: %v", err)
		}
	})
}

// TestReadsWait for a place, in bounded numbers, and give it back.
func TestReadsWait(t *testing.T) {
	copied(t, func(w *world) {
		if err := w.s.limits.Readers.Acquire(w.t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(w.t.Context())
		codes := make(chan errcode.Code, 2)
		for _, c := range []context.Context{ctx, w.t.Context()} {
			go func() {
				_, code := w.read(c, at(0))
				codes <- code
			}()
		}
		synctest.Wait()
		w.expectRead("one too many", -1, errcode.ThrottlingQuotaExceeded, at(0))
		cancel()
		if code := <-codes; code == errcode.None {
			t.Error("a read that was given up has been made")
		}
		w.s.limits.Readers.Release()
		if code := <-codes; code != errcode.None {
			t.Errorf("got %v, want no error", code.Name())
		}
		for range 5 {
			w.expectRead("afterwards", 0, errcode.None, at(0))
			w.expectRead("afterwards, out of range", -1, errcode.OffsetOutOfRange, at(50))
		}
		if n := w.s.reads.Waiting(); n != 0 {
			t.Errorf("%d reads are said to wait", n)
		}
	}, "remote.log.reader.threads", "1", "remote.log.reader.max.pending.tasks", "2")
}

// TestOffsetsByTime are those of the remote part alone, from the log's start on.
func TestOffsetsByTime(t *testing.T) {
	copied(t, func(w *world) {
		for name, tt := range map[string]struct {
			time, start, local int64
			want               string
		}{
			"the first":                   {0, 0, 20, "0 at 1000"},
			"within":                      {1013, 0, 20, "13 at 1013"},
			"behind all":                  {1020, 0, 20, "none"},
			"deleted records":             {1003, 15, 20, "15 at 1015"},
			"what is local, too":          {1013, 0, 10, "none"},
			"before what is local, too":   {1009, 0, 10, "9 at 1009"},
			"a local log within":          {1013, 0, 13, "none"},
			"just before it":              {1012, 0, 13, "12 at 1012"},
			"less is remote than is gone": {1012, 0, 22, "12 at 1012"},
		} {
			q := &tieringv1.FindOffsetRequest{TopicId: tieredID[:], TimestampMs: tt.time, LogStartOffset: tt.start, LocalLogStartOffset: tt.local}
			got, err := w.s.reads.FindOffset(w.t.Context(), q)
			text := "none"
			if got.GetFound() {
				text = fmt.Sprintf("%d at %d", got.GetOffset(), got.GetTimestampMs())
			}
			if err != nil || text != tt.want {
				t.Errorf("%s: %s, %v, want %s", name, text, err, tt.want)
			}
		}
		w.node.set(func() { w.node.err = errors.New("away") })
		q := &tieringv1.FindOffsetRequest{TopicId: tieredID[:], LeaderEpoch: 7, LocalLogStartOffset: 20}
		if _, err := w.s.reads.FindOffset(w.t.Context(), q); errcode.Of(err) != errcode.LeaderNotAvailable {
			t.Errorf("without a leader: %v", err)
		}
		w.node.set(func() { w.node.err = nil })
		w.deleteObject(0)
		if _, err := w.s.reads.FindOffset(w.t.Context(), &tieringv1.FindOffsetRequest{TopicId: tieredID[:], LocalLogStartOffset: 20}); errcode.Of(err) != errcode.UnknownServerError {
			t.Errorf("a segment is lost: %v", err)
		}
		if _, err := w.s.reads.FindOffset(w.t.Context(), &tieringv1.FindOffsetRequest{}); errcode.Of(err) != errcode.InvalidRequest {
			t.Errorf("no topic id: %v", err)
		}
	})
}

// differences are what Check finds, by kind, and how many of them it has repaired.
func (w *world) differences(o tieringclient.CheckOptions) string {
	w.t.Helper()
	report, err := w.s.fsck.Check(w.t.Context(), o)
	if err != nil || len(report.Errors) > 0 || report.Shards != 2 {
		w.t.Fatalf("got %v, %v, want a report on 2 shards without errors", report, err)
	}
	kinds := map[string]int{}
	repaired := 0
	for _, d := range report.Differences {
		kinds[d.Kind]++
		if d.Repaired {
			repaired++
		}
	}
	return fmt.Sprintf("%d objects, %d segments, %v, %d repaired", report.Objects, report.Segments, kinds, repaired)
}

// ever is an age that each file has, whatever the test's clock says.
const ever = -100 * 365 * 24 * time.Hour

// TestCheck finds what the store and the metadata do not have in common, and repairs it only when told, and when it is old.
func TestCheck(t *testing.T) {
	copied(t, func(w *world) {
		expect := func(when, want string, o tieringclient.CheckOptions) {
			t.Helper()
			if got := w.differences(o); got != want {
				t.Errorf("%s: %s, want %s", when, got, want)
			}
		}
		time.Sleep(2 * time.Minute)
		expect("all is well", "6 objects, 6 segments, map[], 0 repaired", tieringclient.CheckOptions{Repair: true, ForgetMissing: true, OlderThan: ever})

		lost := keeper.SegmentMetadata(&slices.Collect(w.view(tiered).Segments.All())[0])
		lost.ID = uuid.UUID{5}
		lost.Custom = nil
		w.copy(lost)
		expect("an orphan", "7 objects, 6 segments, map[orphan:1], 0 repaired", tieringclient.CheckOptions{OlderThan: ever})
		expect("a young orphan", "7 objects, 6 segments, map[orphan:1], 0 repaired", tieringclient.CheckOptions{Repair: true, OlderThan: time.Hour})
		expect("an old one", "7 objects, 6 segments, map[orphan:1], 1 repaired", tieringclient.CheckOptions{Repair: true, OlderThan: ever})
		expect("it is gone", "6 objects, 6 segments, map[], 0 repaired", tieringclient.CheckOptions{Repair: true, OlderThan: ever})

		begun := &remotelog.Segment{
			Topic: "tiered", Partition: tiered, ID: uuid.UUID{6}, StartOffset: 20, EndOffset: 24, State: remotelog.CopyStarted, SizeBytes: 10,
			LeaderEpochs: []kafka.EpochStart{{}},
		}
		w.write(begun)
		expect("a copy of nobody", "6 objects, 7 segments, map[unfinished:1], 0 repaired", tieringclient.CheckOptions{Repair: true, OlderThan: ever})
		must(t, w.inPlaceOfPass(func() {
			expect("a copy under way", "6 objects, 7 segments, map[], 0 repaired", tieringclient.CheckOptions{Repair: true, OlderThan: ever})
		}))
		w.round() // it is deleted

		w.deleteObject(10)
		expect("a lost object", "5 objects, 6 segments, map[missing:1], 0 repaired", tieringclient.CheckOptions{Repair: true, OlderThan: ever})
		expect("it is to be forgotten", "5 objects, 6 segments, map[missing:1], 1 repaired", tieringclient.CheckOptions{ForgetMissing: true})
		if got := w.remote(tiered); got != "[0 COPY_SEGMENT_FINISHED]" {
			t.Errorf("got %v, want [0 COPY_SEGMENT_FINISHED]", got)
		}
		expect("all is well again", "5 objects, 5 segments, map[], 0 repaired", tieringclient.CheckOptions{Repair: true, OlderThan: ever})
	})
}

// copy puts a segment into the store that nobody has announced.
func (w *world) copy(s *objectstore.SegmentMetadata) {
	w.t.Helper()
	data := w.node.data(s.BaseOffset)
	if _, err := w.s.store.Manager().CopyLogSegmentData(w.t.Context(), s, &objectstore.SegmentData{
		Log: readerAt(data), Indexes: objectstore.Indexes{LeaderEpochs: s.LeaderEpochs},
	}); err != nil {
		w.t.Fatal(err)
	}
}

type readerAt []byte

func (r readerAt) ReadAt(p []byte, at int64) (int, error) { return copy(p, r[at:]), nil }

// editedStore lists other objects than the store has.
type editedStore struct {
	objectstore.Manager
	edit  func(o *objectstore.Object)
	extra []objectstore.Object
	stale int
}

func (s *editedStore) ListObjects(ctx context.Context, scope objectstore.Scope, visit func(objectstore.Object) error) error {
	for _, o := range s.extra {
		if err := visit(o); err != nil {
			return err
		}
	}
	return s.Manager.ListObjects(ctx, scope, func(o objectstore.Object) error {
		s.edit(&o)
		return visit(o)
	})
}

func (s *editedStore) AbortStaleUploads(context.Context, time.Time, bool) (int, error) {
	return s.stale, nil
}

// TestCheckOfOddObjects: what is no segment is shown and never deleted, what is shorter than its segment is shown, and the objects of
// shards of others are nobody's business here.
func TestCheckOfOddObjects(t *testing.T) {
	copied(t, func(w *world) {
		time.Sleep(2 * time.Minute)
		store := &editedStore{Manager: w.s.store.Manager(), stale: 3, edit: func(*objectstore.Object) {}}
		w.swapStore(store)
		report, err := w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{})
		if err != nil || report.StaleUploads != 3 {
			t.Errorf("got %+v, %v, want 3 stale uploads", report, err)
		}
		store.extra = []objectstore.Object{{Key: "readme", SizeBytes: 5}}
		if got, want := w.differences(tieringclient.CheckOptions{Repair: true, OlderThan: ever}), "6 objects, 6 segments, map[foreign:1], 0 repaired"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		store.extra = nil
		indexes, _ := filepath.Glob(filepath.Join(w.s.settings.Properties["rsm.config.dir.path"], "v1/c/tiered/*/*/*.indexes"))
		for _, name := range indexes {
			if err := os.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
		if got, want := w.differences(tieringclient.CheckOptions{OlderThan: ever}), "6 objects, 6 segments, map[short:6], 0 repaired"; got != want {
			t.Errorf("objects without their indexes: %s, want %s", got, want)
		}
		w.push(&metarecord.ShardRecord{Kind: int8(metadata.RemoteLogShard), Shard: 0, Owner: 2, Epoch: 6})
		report, err = w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{Repair: true, ForgetMissing: true, OlderThan: ever})
		if err != nil || report.Shards != 1 || report.Objects != report.Segments || report.Objects == 0 || report.Objects == 6 || w.objects() != 6 {
			t.Errorf("with one shard: %+v, %v", report, err)
		}
		for _, d := range report.Differences {
			if d.Kind != "short" {
				t.Errorf("with one shard: %+v", d)
			}
		}
	})
}

// racedStore calls before with the number of each listing.
type racedStore struct {
	objectstore.Manager
	listings int
	before   func(listing int)
}

func (r *racedStore) ListObjects(ctx context.Context, scope objectstore.Scope, visit func(objectstore.Object) error) error {
	r.listings++
	r.before(r.listings)
	return r.Manager.ListObjects(ctx, scope, visit)
}

// TestOrphansAreLookedAtTwice: an object is deleted only when the metadata of now does not know it, and the store of now has it.
func TestOrphansAreLookedAtTwice(t *testing.T) {
	copied(t, func(w *world) {
		stray := keeper.SegmentMetadata(&slices.Collect(w.view(tiered).Segments.All())[0])
		stray.ID = uuid.UUID{9}
		stray.Custom = nil
		w.copy(stray)
		key, err := w.s.store.Manager().ObjectKey(stray)
		must(t, err)
		w.swapStore(&racedStore{Manager: w.s.store.Manager(), before: func(listing int) {
			switch listing {
			case 2: // The check has read the partition's metadata, which lacks the next copy.
				w.node.set(func() { w.node.end += 10 })
				w.round()
			case 3: // It has listed the stray object twice.
				w.deleteKey(key)
			}
		}})
		report, err := w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{Repair: true, OlderThan: ever})
		if err != nil || len(report.Differences) != 0 || len(report.Errors) != 0 || w.objects() != 9 {
			t.Errorf("got %+v and %v, want no differences, and all 9 objects kept", report, err)
		}
	})
}

// TestCheckWithoutAStore says so.
func TestCheckWithoutAStore(t *testing.T) {
	enabled := Config{Properties: map[string]string{"remote.log.storage.system.enable": "true"}}
	for _, config := range []Config{{}, enabled} {
		s := wire(config, Deps{Metadata: &world{image: metadata.Empty("c")}}, standIns{})
		if _, err := s.fsck.Check(t.Context(), tieringclient.CheckOptions{}); err == nil {
			t.Error("a store that is not there was compared")
		}
	}
}

// TestWakes: a topic that comes or goes, or whose configs change, is looked at without waiting for the next tick.
func TestWakes(t *testing.T) {
	run(t, func(w *world) {
		var listed atomic.Bool
		w.rewire(func(deps *passes.Deps) {
			deps.OnPartitions = func([]passes.Job) { listed.Store(true) }
		})
		woken := func() bool { return listed.Swap(false) }
		defer w.runPasses()()
		slots := &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), Name: "remote.log.manager.copier.thread.pool.size", Value: new("20")}
		led := &metarecord.PartitionRecord{TopicID: tieredID, Replicas: []int32{9}, ISR: []int32{9}, Leader: 9}
		woken()
		for _, x := range []struct {
			what string
			do   func()
			want bool
		}{
			{"nothing new", func() { w.push(led) }, false},
			{"a config", func() { w.configure("retention.ms", "5") }, true},
			{"more slots", func() { w.push(slots) }, true},
			{"a new topic", func() { w.topic("other", uuid.UUID{8}, 1) }, true},
			{"a topic that goes", func() { w.push(&metarecord.RemoveTopicRecord{TopicID: uuid.UUID{8}}) }, true},
		} {
			x.do()
			if woken() != x.want {
				t.Errorf("%s: woken %v, want %v", x.what, !x.want, x.want)
			}
		}
	})
}
