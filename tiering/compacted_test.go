package tiering

import (
	"fmt"
	"slices"
	"testing"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// consume returns the offsets of the records below end, as a consumer gets them through a replica with some epochs.
func (w *world) consume(from, end int64, epochs []*storagev1.EpochStart) (offsets []int64) {
	w.t.Helper()
	for next := from; next < end; {
		got, err := w.s.reads.Read(w.t.Context(), &tieringv1.ReadRequest{
			TopicId: tieredID[:], LeaderEpoch: w.node.epoch, Epoch: epochOf(epochs, next), FetchOffset: next, LimitOffset: end, MaxBytes: 1, MinOne: true,
		})
		if err != nil || got.Records.Len() == 0 {
			w.t.Fatalf("a read at %d: got %+v, %v; want a batch", next, got, err)
		}
		h := recordbatch.Header(got.Records.Buffers.Materialize())
		got.Records.Release()
		if h.Count() > 0 {
			offsets = append(offsets, h.BaseOffset())
		}
		next = h.NextOffset()
	}
	return offsets
}

// The old replica saw each epoch begin. The new one has copied the log after compaction had removed the offsets of a hole.
func TestOnceCompactedLogIsTieredWhicheverReplicaLeads(t *testing.T) {
	for name, c := range map[string]struct {
		hole   [2]int64
		starts []int64
	}{
		"inside a segment":     {[2]int64{13, 17}, []int64{0, 15}},
		"at a segment's start": {[2]int64{10, 17}, []int64{0, 12}},
		"at a segment's end":   {[2]int64{13, 20}, []int64{0, 15}},
		"a whole epoch":        {[2]int64{12, 18}, []int64{0, 13, 16}},
		"at the log's start":   {[2]int64{0, 4}, []int64{0}},
		"the first epoch":      {[2]int64{0, 14}, []int64{0, 10}},
		"at the remote end":    {[2]int64{33, 40}, []int64{0, 35}},
	} {
		for uploader, age := range []string{"old", "new"} {
			t.Run(fmt.Sprintf("%s, uploaded by the %s replica", name, age), func(t *testing.T) {
				run(t, func(w *world) {
					var replicas [2][]*storagev1.EpochStart
					for epoch, start := range c.starts {
						replicas[0] = append(replicas[0], &storagev1.EpochStart{Epoch: int32(epoch), StartOffset: start})
					}
					w.node.hole = c.hole
					w.node.written = replicas[0]
					replicas[1] = w.node.batchEpochs(0, 45)
					w.node.end = 45
					for _, leader := range []int{uploader, 1 - uploader} {
						w.node.epoch += 5
						w.node.epochs = replicas[leader]
						w.round()
						if w.node.remoteEnd != 40 {
							w.t.Fatalf("the leader with %v is remote up to %d, want 40", w.node.epochs, w.node.remoteEnd)
						}
						w.node.local = 40
						for _, epochs := range replicas {
							w.expectConfirm(0, 40, "40 PRESENT", epochs...)
							for _, r := range [][2]int64{{0, 40}, {c.hole[1] - 1, 40}, {0, c.hole[1] - 1}} {
								if got, want := w.consume(r[0], r[1], epochs), w.node.offsets(r[0], r[1]); !slices.Equal(got, want) {
									w.t.Errorf("the offsets %v through a replica with %v: got %v, want %v", r, epochs, got, want)
								}
							}
						}
					}
				})
			})
		}
	}
}

// The sender has epoch 1 from offset 15 on, and nothing in the segment of 10 to 19 tells it from one of a diverged history.
func TestReplicaKeepsWhatItCouldNotReadAsTheLeader(t *testing.T) {
	run(t, func(w *world) {
		w.node.hole = [2]int64{15, 23}
		w.node.end = 45
		w.node.epochs = []*storagev1.EpochStart{{}, {Epoch: 1, StartOffset: 23}}
		w.node.written = w.node.epochs
		w.round()
		w.expectConfirm(0, 40, "15 UNKNOWN", &storagev1.EpochStart{}, &storagev1.EpochStart{Epoch: 1, StartOffset: 15})
	})
}
