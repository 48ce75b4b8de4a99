package tiering

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

// uploadTwoEpochs makes the offsets 0 to 49 remote. Epoch 2 begins at 25.
func (w *world) uploadTwoEpochs() {
	w.node.epochs = []*storagev1.EpochStart{{}, {Epoch: 2, StartOffset: 25}}
	w.node.written = w.node.epochs
	w.node.epoch = 2
	w.node.end = 55
	w.round()
}

type hangingIndexes struct{ objectstore.Manager }

func (hangingIndexes) FetchIndexes(ctx context.Context, _ *objectstore.SegmentMetadata) (*objectstore.Indexes, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestFindEnd(t *testing.T) {
	type epochs = []*storagev1.EpochStart
	hang := func(w *world) { w.swapStore(hangingIndexes{w.s.store.Manager()}) }
	lose := func(bases ...int64) func(*world) { return func(w *world) { w.spoil(os.Remove, bases...) } }
	trim := func(w *world) {
		w.node.start = 30
		w.node.local = 30
		w.round()
	}
	for name, c := range map[string]struct {
		end    int64
		epochs epochs
		event  func(*world)
		// want has the listed end, the offsets of the continued log, and the stable offset.
		want string
	}{
		"empty":                               {0, nil, nil, "50 0-50 0"},
		"stale":                               {25, epochs{{}}, nil, "50 0-50 25"},
		"stale, and has led without a record": {15, epochs{{}, {Epoch: 1, StartOffset: 15}}, nil, "50 0-50 15"},
		"diverged by one record":              {26, epochs{{}}, nil, "0 0-0 25"},
		"diverged in an epoch of its own":     {16, epochs{{}, {Epoch: 1, StartOffset: 15}}, nil, "0 0-0 15"},
		"begun again":                         {5, epochs{{Epoch: 3}}, hang, "0 0-0 0"},
		"complete":                            {50, epochs{{}, {Epoch: 2, StartOffset: 25}}, hang, "0 0-0 50"},
		"empty, after a trim":                 {0, nil, trim, "50 30-50 0"},
		"stale, after a trim":                 {15, epochs{{}}, trim, "50 30-50 0"},
		"the store hangs":                     {0, nil, hang, "50 0-0 0"},
		"the last objects are lost":           {0, nil, lose(30, 40), "50 0-30 0"},
		"an earlier object is lost":           {0, nil, lose(10), "50 0-50 0"},
		"the leader has its last copy":        {25, epochs{{}}, lose(10), "50 0-0 25"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *world) {
				w.uploadTwoEpochs()
				if c.event != nil {
					c.event(w)
				}
				ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
				defer cancel()
				resp, err := w.s.reads.FindEnd(ctx, &tieringv1.FindEndRequest{
					TopicId: tieredID[:], LastEpoch: epochOf(c.epochs, c.end-1), Log: &storagev1.TierDescription{LogEndOffset: c.end, Epochs: c.epochs},
				})
				start := resp.GetStart().GetLogStartOffset()
				end := resp.GetStart().GetLocalLogStartOffset()
				got := fmt.Sprintf("%d %d-%d %d", resp.GetEndOffset(), start, end, resp.GetStableOffset())
				if err != nil || ctx.Err() != nil || got != c.want || (resp.GetReason() == "") != (end == resp.GetEndOffset()) {
					w.t.Errorf("got %s, %q and %v; want %s", got, resp.GetReason(), err, c.want)
				}
			})
		})
	}
}

func TestAWaitingLeaderNeedsNoIndexObject(t *testing.T) {
	run(t, func(w *world) {
		expect := func(want int64) {
			w.t.Helper()
			var resp *tieringv1.FindEndResponse
			for range 3 {
				var err error
				resp, err = w.s.reads.FindEnd(w.t.Context(), &tieringv1.FindEndRequest{TopicId: tieredID[:], LastEpoch: -1})
				must(w.t, err)
				w.watchFor(2 * w.s.settings.Interval)
			}
			if got := resp.GetStart().GetLocalLogStartOffset(); got != want || resp.GetEndOffset() != 40 {
				w.t.Fatalf("got %v, want to go on at %d of 40", resp, want)
			}
		}
		w.push(clustersettings.Converted())
		w.node.end = 45
		w.round()
		w.watchRounds(1)
		w.node.follows = true
		w.node.end = 0
		for _, x := range w.view(tiered).Segments.Indexes() {
			must(w.t, os.RemoveAll(filepath.Join(w.s.settings.Properties["rsm.config.dir.path"], w.s.store.Manager().IndexKey(&x.Object))))
		}
		w.emptyIndexCache()
		var last string
		backup := filepath.Join(storetest.Dir(w.t), "segment")
		w.spoil(func(file string) error {
			last = file
			return os.Rename(file, backup)
		}, 30, 20)
		expect(20)
		must(w.t, os.Rename(backup, last))
		expect(30)
	}, "remote.log.metadata.index.segments", "2")
}

func TestHistoryThatIsLeftBehindOutlastsTheNewLogsStart(t *testing.T) {
	run(t, func(w *world) {
		expect := func(segments, end int64) {
			w.t.Helper()
			w.round()
			w.round()
			if got := w.s.status.Partitions()[0]; got.RemoteSegments != segments || got.LeftBehind.End != end {
				w.t.Fatalf("got %+v, want %d segments, of which those below %d are left behind", got, segments, end)
			}
		}
		w.uploadTwoEpochs()
		expect(5, 0)
		w.node.epochs = []*storagev1.EpochStart{{Epoch: 4}}
		w.node.written = w.node.epochs
		w.node.epoch = 4
		w.node.end = 75
		expect(12, 50)
		w.node.epochs = []*storagev1.EpochStart{{Epoch: 4, StartOffset: 60}}
		w.node.start = 60
		w.node.local = 60
		expect(6, 50)
		w.configure("retention.ms", "1")
		expect(0, 0)
	})
}

func TestALostSegmentThatIsLeftBehindIsNoFault(t *testing.T) {
	run(t, func(w *world) {
		w.uploadTwoEpochs()
		w.spoil(os.Remove, 30, 40)
		w.node.epochs = append(w.node.epochs, &storagev1.EpochStart{Epoch: 4, StartOffset: 30})
		w.node.written = w.node.epochs
		w.node.epoch = 4
		w.node.end = 45
		w.watchRounds(1) // No pass has recorded yet what is left behind.
		if got := w.checked().Repaired; got != 0 {
			w.t.Errorf("got %d repairs, want none from the other history", got)
		}
		w.round()
		w.watchRounds(1)
		w.expectFaults("[]")
	})
}
