package tiering

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
	"chancery.example/chancery.git/tiering/internal/points"
)

// objectState is how a store answers for an object. The zero value is intact.
type objectState struct {
	unlisted   bool
	class      string
	extraBytes int64
	altered    bool
	// failure is the answer to a read, and listing that to a listing of its folder.
	failure, listing error
}

// oddBucket has one object in a state.
type oddBucket struct {
	storetest.Bucket
	key string
	objectState
	// onGet, if set, is called for each read.
	onGet func(key string)
}

func (b *oddBucket) Get(ctx context.Context, key string, start, end int64) (io.ReadCloser, int64, error) {
	if b.onGet != nil {
		b.onGet(key)
	}
	body, size, err := b.Bucket.Get(ctx, key, start, end)
	if key != b.key || err != nil {
		return body, size, err
	}
	if b.failure != nil {
		return nil, 0, &objectstore.Error{Kind: b.failure, Op: "get", Key: key}
	}
	data, err := io.ReadAll(body)
	if b.altered && start == 0 {
		data[len(data)/2] ^= 1
	}
	return io.NopCloser(bytes.NewReader(data)), size + b.extraBytes, err
}

func (b *oddBucket) Head(ctx context.Context, key string) (blob.Info, error) {
	info, err := b.Bucket.Head(ctx, key)
	if key != b.key {
		return info, err
	}
	if b.failure != nil && !errors.Is(b.failure, objectstore.ErrArchived) {
		return blob.Info{}, &objectstore.Error{Kind: b.failure, Op: "head", Key: key}
	}
	info.Bytes += b.extraBytes
	info.StorageClass = b.class
	info.InArchiveTier = b.failure != nil && b.class == blob.IntelligentTiering
	return info, err
}

func (b *oddBucket) List(ctx context.Context, prefix, token string) (blob.Page, error) {
	page, err := b.Bucket.List(ctx, prefix, token)
	switch i := slices.IndexFunc(page.Objects, func(o blob.Info) bool { return o.Key == b.key }); {
	case i < 0:
	case token != "":
		return blob.Page{}, &objectstore.Error{Kind: b.listing, Op: "list", Key: prefix}
	case b.unlisted:
		page.Objects = slices.Delete(page.Objects, i, i+1)
		if b.listing != nil {
			page.Next = "the rest"
		}
	default:
		page.Objects[i].Bytes += b.extraBytes
		page.Objects[i].StorageClass = b.class
	}
	return page, err
}

// inOddBucket plays a test with some offsets in the remote tier only. Recovery points keep segments for a week.
func inOddBucket(t *testing.T, offsets int64, play func(*world, *oddBucket)) {
	run(t, func(w *world) {
		bucket := new(oddBucket)
		config, err := stores.Parse(map[string]string{"bucket": "b"}, "", "c")
		must(w.t, err)
		store, err := segmentstore.New(bucket, config.Store, segmentstore.Deps{Logger: w.s.deps.Logger})
		must(w.t, err)
		must(w.t, w.s.closeStore())
		opened, err := w.s.store.Wrap(store, config)
		must(w.t, err)
		w.s.use(opened)
		ended, cancel := context.WithCancel(w.t.Context())
		cancel()
		var loops sync.WaitGroup
		w.s.points.Start(ended, &loops)
		loops.Wait()
		w.node.end = offsets + 5
		w.round()
		w.node.local = offsets
		play(w, bucket)
	}, "remote.log.check.interval.ms", "600000", "remote.log.metadata.index.segments", "2",
		"recovery.points.enable", "true", "recovery.points.retention.ms", "604800000")
}

func (w *world) keyOf(segment int) string {
	key, err := w.s.store.Manager().ObjectKey(keeper.SegmentMetadata(&slices.Collect(w.view(tiered).Segments.All())[segment]))
	must(w.t, err)
	return key
}

// cutPoint returns a recovery point with the shards' logs, and the remote offsets of the first partition.
func (w *world) cutPoint() *points.Point {
	pack := func(data []byte, next int64) points.Piece {
		p := points.Piece{Key: "packs/1." + uuid.Random().String(), Bytes: int64(len(data)), CRC32C: segmentobject.Checksum(data), Next: next}
		must(w.t, w.s.points.Bucket().Store.Put(w.t.Context(), "recovery/c/"+p.Key, data))
		return p
	}
	shards := points.Topic{Name: internaltopic.RemoteLogMetadata, ID: uuid.UUID{1}}
	for number := range int32(2) {
		stored, _ := w.shardLogs.Load(number)
		batches := slices.Clone(stored.(*memoryLog).batches)
		var end int64
		for it := recordbatch.Iterate(batches); it.Next(); {
			binary.BigEndian.PutUint64(it.Bytes(), uint64(end))
			end = it.Header().LastOffset() + 1
		}
		shards.Logs = append(shards.Logs, points.Log{End: end, Pieces: []points.Piece{pack(batches, end)}})
	}
	remote := points.Log{Base: w.node.local, End: w.node.local, Epochs: []kafka.EpochStart{{}}}
	return &points.Point{Metadata: pack([]byte("metadata"), 0), Topics: []points.Topic{shards, {Name: "tiered", ID: tieredID, Logs: []points.Log{remote}}}}
}

// The answers beside the kinds of faults.
const isIntact, isUnknown = "intact", "unknown"

func (w *world) answerOfCheck() string {
	w.watchRounds(6)
	switch got := w.checked(); {
	case len(got.Faults) > 0:
		return string(got.Faults[0].Kind)
	case got.Unchecked != "":
		return isUnknown
	}
	return isIntact
}

func (w *world) answerOfFsck() string {
	switch got, err := w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{OlderThan: 24 * time.Hour}); {
	case err != nil, len(got.Errors) > 0:
		return isUnknown
	case len(got.Differences) > 0:
		return strings.Replace(got.Differences[0].Kind, "short", "damaged", 1)
	case len(got.OfPoints) > 0 && got.OfPoints[0].GivenUp:
		return "given up"
	case len(got.OfPoints) > 0:
		return got.OfPoints[0].Kind + " for points"
	}
	return isIntact
}

func (w *world) answerOfRestore(p *points.Point) string {
	err := w.s.points.Bucket().Check(w.t.Context(), w.s.store.Manager(), p)
	if err == nil {
		return isIntact
	}
	for _, cause := range []error{objectstore.ErrNotFound, objectstore.ErrCorrupt, objectstore.ErrArchived, objectstore.ErrCredentials} {
		if errors.Is(err, points.ErrDamaged) && strings.Contains(err.Error(), cause.Error()) {
			return string(inspect.KindOf(cause))
		}
	}
	return isUnknown
}

func (w *world) expectAnswer(judge, got, want string) {
	w.t.Helper()
	if got != want {
		w.t.Errorf("%s: got %s, want %s", judge, got, want)
	}
}

func TestTheCheckFsckAndARestoreAgree(t *testing.T) {
	forbidden := objectstore.ErrCredentials
	for name, tt := range map[string]struct {
		state   objectState
		segment int
		want    string
		// needsSample means that the others know of the fault only after the continuous check has found it.
		needsSample bool
	}{
		"intact":              {objectState{}, 2, isIntact, false},
		"deleted":             {objectState{unlisted: true, failure: objectstore.ErrNotFound}, 2, "missing", false},
		"only unlisted":       {objectState{unlisted: true}, 2, isIntact, false},
		"shorter":             {objectState{extraBytes: -1}, 2, "damaged", false},
		"longer":              {objectState{extraBytes: 1}, 2, "damaged", false},
		"altered":             {objectState{altered: true}, 2, "damaged", true},
		"archived":            {objectState{class: "GLACIER", failure: objectstore.ErrArchived}, 2, "archived", false},
		"restored":            {objectState{class: "GLACIER"}, 2, isIntact, false},
		"in an archive tier":  {objectState{class: blob.IntelligentTiering, failure: objectstore.ErrArchived}, 0, "archived", false},
		"403, oldest":         {objectState{failure: forbidden}, 0, "unreadable", false},
		"403, later":          {objectState{failure: forbidden}, 2, "unreadable", true},
		"403, unlisted":       {objectState{unlisted: true, failure: forbidden}, 2, "missing", false},
		"403, half a listing": {objectState{unlisted: true, failure: forbidden, listing: forbidden}, 2, isUnknown, false},
		"unlisted, no answer": {objectState{unlisted: true, failure: objectstore.ErrTransient}, 2, isUnknown, false},
	} {
		t.Run(name, func(t *testing.T) {
			inOddBucket(t, 50, func(w *world, b *oddBucket) {
				b.key = w.keyOf(tt.segment)
				b.objectState = tt.state
				if tt.needsSample {
					w.answerOfCheck()
				}
				w.expectAnswer("restore", w.answerOfRestore(w.cutPoint()), tt.want)
				w.expectAnswer("fsck", w.answerOfFsck(), tt.want)
				w.expectAnswer("check", w.answerOfCheck(), tt.want)

				w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{ForgetMissing: true, ForgetDamaged: true})
				if lost := strings.Contains(w.remote(tiered), "DELETE"); lost != report.FaultKind(tt.want).IsLoss() {
					w.t.Errorf("got %s, want only a lost segment to be given up", w.remote(tiered))
				}
				if report.FaultKind(tt.want).IsLoss() {
					w.expectAnswer("fsck afterwards", w.answerOfFsck(), "given up")
				}
			})
		})
	}
}

func TestAllAgreeOnASegmentThatOnlyPointsNeed(t *testing.T) {
	inOddBucket(t, 50, func(w *world, b *oddBucket) {
		point := w.cutPoint()
		b.key = w.keyOf(1)
		w.node.start = 30
		w.round()
		time.Sleep(2 * 24 * time.Hour)
		w.expectAnswer("fsck while it is kept", w.answerOfFsck(), isIntact)

		b.objectState = objectState{unlisted: true, failure: objectstore.ErrNotFound}
		w.expectAnswer("restore", w.answerOfRestore(point), "missing")
		w.expectAnswer("fsck", w.answerOfFsck(), "missing for points")
		w.expectAnswer("check", w.answerOfCheck(), "missing")
		w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{ForgetMissing: true})
		w.expectAnswer("fsck after --forget-missing", w.answerOfFsck(), "given up")

		time.Sleep(5 * 24 * time.Hour)
		w.expectAnswer("fsck when its deletion is due", w.answerOfFsck(), isIntact)
		w.expectAnswer("check when its deletion is due", w.answerOfCheck(), isIntact)
		time.Sleep(24 * time.Hour)
		w.expectAnswer("fsck a day later", w.answerOfFsck(), "undeleted")
	})
}

func TestARefusedIndexObjectIsRebuiltOnlyIfAWholeListingLacksIt(t *testing.T) {
	forbidden := objectstore.ErrCredentials
	for state, want := range map[objectState]string{
		{failure: forbidden}: "unreadable",
		{failure: forbidden, unlisted: true, listing: forbidden}: "unreadable",
		{failure: forbidden, unlisted: true}:                     isIntact,
	} {
		inOddBucket(t, 250, func(w *world, b *oddBucket) {
			w.push(clustersettings.Converted())
			w.round()
			b.key = w.s.store.Manager().IndexKey(&w.view(tiered).Segments.Indexes()[0].Object)
			b.objectState = state
			w.emptyIndexCache()
			w.expectAnswer(fmt.Sprintf("%+v", state), w.answerOfCheck(), want)
		})
	}
}

func TestFsckCanBeLimitedToTopics(t *testing.T) {
	inOddBucket(t, 50, func(w *world, b *oddBucket) {
		b.key = w.keyOf(2)
		b.objectState = objectState{altered: true}
		for topic, want := range map[string]int{"tiered": 1, "other": 0} {
			got, err := w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{Verify: true, Topics: []string{topic}})
			if err != nil || len(got.Differences) != want || len(got.Topics) != want || got.Objects != got.Segments {
				w.t.Errorf("%s: got %+v and %v, want %d topics and differences", topic, got, err, want)
			}
		}
	})
}

func TestFsckReadsTheSegmentsOfSeveralPartitionsAtOnce(t *testing.T) {
	inOddBucket(t, 10, func(w *world, b *oddBucket) {
		var reading atomic.Int32
		held := make(chan struct{})
		b.onGet = func(key string) {
			if strings.HasSuffix(key, ".seg") {
				reading.Add(1)
				<-held
			}
		}
		var checking sync.WaitGroup
		checking.Go(func() {
			got, err := w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{Verify: true})
			if err != nil || got.Segments != 3 || len(got.Differences)+len(got.Errors) > 0 {
				w.t.Errorf("got %+v and %v, want three intact segments", got, err)
			}
		})
		synctest.Wait()
		if got := reading.Load(); got != 3 {
			w.t.Errorf("%d segments are being read, want one of each of the three partitions", got)
		}
		close(held)
		checking.Wait()
	})
}
