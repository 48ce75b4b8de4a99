package tiering

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
)

// indexFetches counts the index objects that are read.
type indexFetches struct {
	objectstore.IndexStore
	atomic.Int64
}

func (f *indexFetches) FetchIndex(ctx context.Context, o *remotelog.IndexObject) (remotelog.Rows, error) {
	f.Add(1)
	return f.IndexStore.FetchIndex(ctx, o)
}

// emptyIndexCache lets the next reads find nothing cached.
func (w *world) emptyIndexCache() *indexFetches {
	fetches := &indexFetches{IndexStore: w.s.store.Manager()}
	store := *w.s.store.Current()
	store.Indexes = remoteindex.NewCache(fetches, 1<<20)
	w.s.store.Hold(&store)
	return fetches
}

// upgradedWithHistory plays a test after a cluster with 25 remote segments was converted. They are in three index objects, and the
// transaction that begins at offset 3 is aborted in the third.
func upgradedWithHistory(t *testing.T, play func(w *world)) {
	run(t, func(w *world) {
		aborted, _ := binary.Append([]byte{0, 0}, binary.BigEndian, []int64{7, 3, 175, 176})
		w.node.end = 255
		w.node.txnIndexes = map[int64][]byte{170: aborted}
		w.round()
		w.node.set(func() { w.node.local = 250 })
		if indexes := w.view(tiered).Segments.Indexes(); len(indexes) > 0 {
			w.t.Fatalf("before the conversion: got %d indexes, want none", len(indexes))
		}
		w.push(clustersettings.Converted())
		w.round()
		if got, want := w.remote(tiered), "[240 COPY_SEGMENT_FINISHED]"; got != want {
			w.t.Fatalf("the shard lists %s, want %s", got, want)
		}
		play(w)
	}, "remote.log.metadata.index.segments", "2")
}

func TestReadsLoadOnlyTheIndexObjectsThatTheyNeed(t *testing.T) {
	upgradedWithHistory(t, func(w *world) {
		find := func(q *tieringv1.FindOffsetRequest) int64 {
			q.TopicId = tieredID[:]
			q.LocalLogStartOffset = 250
			found, err := w.s.reads.FindOffset(w.t.Context(), q)
			if err != nil || !found.GetFound() {
				w.t.Fatalf("got %v, %v, want an offset", found, err)
			}
			return found.GetOffset()
		}
		committed := func() {
			got, err := w.s.reads.Read(w.t.Context(), &tieringv1.ReadRequest{
				TopicId: tieredID[:], FetchOffset: 3, Epoch: -1, MaxBytes: 1, MinOne: true, ReadCommitted: true,
			})
			if err != nil {
				w.t.Fatal(err)
			}
			got.Records.Release()
			if want := []storage.AbortedTransaction{{ProducerID: 7, FirstOffset: 3}}; !slices.Equal(got.AbortedTransactions, want) {
				w.t.Errorf("got %v, want %v", got.AbortedTransactions, want)
			}
		}
		expectOffset := func(got, want int64) {
			if got != want {
				w.t.Errorf("found offset %d, want %d", got, want)
			}
		}
		for name, tt := range map[string]struct {
			do      func()
			fetches int64
		}{
			"idle passes":     {w.round, 0},
			"a recent offset": {func() { w.expectRead("", 243, errcode.None, at(243)) }, 0},
			"an old offset":   {func() { w.expectRead("", 79, errcode.None, at(79)) }, 1},
			"every offset": {func() {
				for offset := range int64(250) {
					w.expectRead("", offset, errcode.None, at(offset))
				}
			}, 3},
			"read_committed":       {committed, 2},
			"a time":               {func() { expectOffset(find(&tieringv1.FindOffsetRequest{TimestampMs: 1000 + 123}), 123) }, 1},
			"the newest timestamp": {func() { expectOffset(find(&tieringv1.FindOffsetRequest{MaxTimestampAtLeastMs: new(int64(0))}), 249) }, 0},
		} {
			fetches := w.emptyIndexCache()
			tt.do()
			if fetches.Load() != tt.fetches {
				w.t.Errorf("%s: got %d requests for index objects, want %d", name, fetches.Load(), tt.fetches)
			}
		}
	})
}

func TestAReadThatMeetsALostIndexObjectGetsItRebuilt(t *testing.T) {
	upgradedWithHistory(t, func(w *world) {
		key := w.s.store.Manager().IndexKey(&w.view(tiered).Segments.Indexes()[1].Object)
		if errs := w.s.store.Manager().DeleteObjects(w.t.Context(), []string{key}); errs != nil {
			w.t.Fatal(errs)
		}
		w.emptyIndexCache()
		w.expectRead("lost", -1, errcode.KafkaStorageError, at(123))
		w.expectRead("before it", 79, errcode.None, at(79))
		w.round()
		w.expectRead("rebuilt", 123, errcode.None, at(123))
	})
}

func TestIndexedHistoryOutlivesAChangeOfThePrefix(t *testing.T) {
	upgradedWithHistory(t, func(w *world) {
		w.restartWith("rsm.config.prefix", "new")
		w.node.set(func() { w.node.end = 305 })
		w.round()
		w.node.set(func() { w.node.local = 300 })
		var got []string
		for _, x := range w.view(tiered).Segments.Indexes() {
			if x.State == remotelog.CopyFinished && x.StartOffset >= 160 {
				got = append(got, fmt.Sprintf("%d-%d %q in %q", x.StartOffset, x.EndOffset, x.Object.SegmentPrefix, x.Object.Prefix))
			}
		}
		if want := []string{`160-239 "" in ""`, `240-249 "" in "new"`, `250-289 "new" in "new"`}; !slices.Equal(got, want) {
			w.t.Errorf("got the indexes %q, want %q", got, want)
		}
		for _, offset := range []int64{3, 245, 255} {
			w.expectRead("under either prefix", offset, errcode.None, at(offset))
		}
	})
}

// pruningNode notes where shards' logs are trimmed.
type pruningNode struct {
	*fakeNode
	offsets []int64
}

func (n *pruningNode) DeleteRecords(_ context.Context, req *storagev1.DeleteRecordsRequest) (*storagev1.DeleteRecordsResponse, error) {
	n.offsets = append(n.offsets, req.GetPartitions()[0].GetOffset())
	return &storagev1.DeleteRecordsResponse{}, nil
}

func TestALogIsTrimmedOnceItsRewriteHasSettled(t *testing.T) {
	upgradedWithHistory(t, func(w *world) {
		node := &pruningNode{fakeNode: w.node}
		w.nodes = func(int32) (storage.Node, error) { return node, nil }
		w.node.set(func() { w.node.end = 505 })
		w.round()
		o, err := w.s.shards.Of(tiered)
		if err != nil {
			w.t.Fatal(err)
		}
		end := o.Shard.Stats().Records.Load()
		state := &metashards.Trim{}
		for interval, want := range [][]int64{nil, nil, {end}, {end}} {
			if err := w.s.shards.TendLog(w.t.Context(), o, state); err != nil || !slices.Equal(node.offsets, want) {
				w.t.Fatalf("after %d intervals: got %v and trims to %v, want %v", interval, err, node.offsets, want)
			}
			time.Sleep(w.s.settings.Interval)
		}
		// The log has lost the end of a rewrite, and the shard has loaded again.
		if err := w.s.shards.TendLog(w.t.Context(), o, &metashards.Trim{Done: end, Next: end + 1}); err != nil || len(node.offsets) > 1 {
			w.t.Errorf("got %v and trims to %v, want no further one", err, node.offsets)
		}
	})
}
