package points

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func shared(point ID, next, bytes int64) Piece {
	return Piece{Key: packKey(sharedFolder, point, uuid.Zero), Position: 30, Bytes: bytes, Next: next}
}

func TestPlan(t *testing.T) {
	type leader = storagev1.TierDescription
	epochs := func(pairs ...int64) (list []*storagev1.EpochStart) {
		for pair := range slices.Chunk(pairs, 2) {
			list = append(list, &storagev1.EpochStart{Epoch: int32(pair[0]), StartOffset: pair[1]})
		}
		return list
	}
	tiered := func(r *rules) { r.config.RemoteStorageEnable = true }
	type result struct{ Start, Base, From, Kept int64 }
	for name, c := range map[string]struct {
		change func(*Log, *leader, *rules)
		want   result
	}{
		"new records":      {func(*Log, *leader, *rules) {}, result{0, 0, 30, 3}},
		"a first point":    {func(l *Log, _ *leader, _ *rules) { *l = Log{} }, result{0, 0, 0, 0}},
		"a trim":           {func(_ *Log, d *leader, _ *rules) { d.LogStartOffset = 15 }, result{15, 15, 30, 2}},
		"a trim of it all": {func(_ *Log, d *leader, _ *rules) { d.LogStartOffset = 50 }, result{40, 40, 40, 0}},
		"excluded":         {func(_ *Log, _ *leader, r *rules) { r.excluded = true }, result{40, 40, 40, 0}},
		"excluded, and tiered": {
			func(_ *Log, d *leader, r *rules) { tiered(r); r.excluded, d.RemoteEndOffset = true, 20 }, result{0, 20, 40, 0}},
		"a clean election": {func(_ *Log, d *leader, _ *rules) { d.LeaderEpoch, d.Epochs = 2, epochs(1, 0, 2, 35) }, result{0, 0, 30, 3}},
		"an unclean election": {
			func(_ *Log, d *leader, _ *rules) { d.LeaderEpoch, d.Epochs = 2, epochs(1, 0, 2, 25) }, result{0, 0, 20, 2}},
		"another history": {func(_ *Log, d *leader, _ *rules) { d.LeaderEpoch, d.Epochs = 2, epochs(2, 0) }, result{0, 0, 0, 0}},
		"a shorter log":   {func(_ *Log, d *leader, _ *rules) { d.HighWatermark = 15 }, result{0, 0, 10, 1}},
		"an upload":       {func(_ *Log, d *leader, r *rules) { tiered(r); d.RemoteEndOffset = 20 }, result{0, 20, 30, 1}},
		"a new leader that has not heard of it": {func(l *Log, d *leader, r *rules) {
			tiered(r)
			l.Base, d.LeaderEpoch, d.Epochs = 10, 2, epochs(1, 0, 2, 35)
		}, result{0, 10, 30, 2}},
		"a restored cluster that never made it": {func(l *Log, d *leader, r *rules) {
			tiered(r)
			l.Base, d.LeaderEpoch, d.Epochs, r.restoreEpoch = 10, 2, epochs(1, 0, 2, 35), 2
		}, result{0, 0, 0, 0}},
		"tiering switched off": {func(l *Log, _ *leader, _ *rules) { l.Base = 10 }, result{0, 0, 0, 0}},
		"old packs":            {func(l *Log, _ *leader, r *rules) { l.Pieces[0].Position, r.oldBefore = 0, 3 }, result{0, 0, 10, 1}},
		"tombstones that it has": {
			func(_ *Log, d *leader, _ *rules) { d.Compaction.PurgedOffset = 30 }, result{0, 0, 30, 3}},
		"a tombstone that it lacks": {
			func(_ *Log, d *leader, _ *rules) { d.Compaction.PurgedOffset = 31 }, result{0, 0, 0, 0}},
		"compacted a little": {
			func(l *Log, d *leader, _ *rules) { l.WholeBytes, d.Compaction.CleanedOffset = 200, 20 }, result{0, 0, 30, 3}},
		"compacted, and doubled": {
			func(l *Log, d *leader, _ *rules) { l.WholeBytes, d.Compaction.CleanedOffset = 100, 20 }, result{0, 0, 0, 0}},
		"a compacted mirror that may have been copied again": {
			func(l *Log, d *leader, _ *rules) { l.CompactedMirror, d.LeaderEpoch = true, 2 }, result{0, 0, 0, 0}},
	} {
		prev := Log{
			End: 30, LeaderEpoch: 1, Epochs: []kafka.EpochStart{{Epoch: 1}}, Pieces: []Piece{shared(1, 10, 100), shared(2, 20, 100), shared(3, 30, 100)},
		}
		d, r := &leader{HighWatermark: 40, LeaderEpoch: 1, Epochs: epochs(1, 0), Compaction: &storagev1.Compaction{}}, rules{}
		c.change(&prev, d, &r)
		task := plan(prev, d, r)
		if got := (result{task.Log.Start, task.Log.Base, task.From, int64(len(task.Log.Pieces))}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// Each offset stands for one byte. A week of points must leave few pieces, and copy each byte only a few times.
func TestPiecesStayFewAndCheap(t *testing.T) {
	const day, week = 1440, 7 * 1440
	for seed, most := range []int64{10, 10_000, 1 << 20, 6 << 20, 30 << 20} {
		random, l, copied := rand.New(rand.NewPCG(uint64(seed), 0)), Log{}, int64(0)
		for point := ID(1); point <= week; point++ {
			d := &storagev1.TierDescription{HighWatermark: l.End + random.Int64N(most), Epochs: []*storagev1.EpochStart{{}}}
			d.LogStartOffset = max(0, d.GetHighWatermark()-2<<30)
			task := plan(l, d, rules{oldBefore: point - day})
			l, copied = task.Log, copied+task.Log.End-task.From
			for from := task.From; from < l.End; from += maxPackBytes {
				p := shared(point, min(from+maxPackBytes, l.End), min(maxPackBytes, l.End-from))
				if l.End-task.From >= ownBytes {
					p.Position = 0
				}
				l.Pieces = append(l.Pieces, p)
			}
			if limit := 2*maxSharedPieces + 2*int((l.End-l.Start)/ownBytes); len(l.Pieces) > limit || bytesOf(l.Pieces) < l.End-l.Start {
				t.Fatalf("up to %d bytes a point: got %d pieces with %d of %d bytes, want at most %d with all",
					most, len(l.Pieces), bytesOf(l.Pieces), l.End-l.Start, limit)
			}
		}
		if t.Log(most, float64(copied)/float64(l.End)); copied > 10*l.End {
			t.Errorf("up to %d bytes a point: each was copied %d times, want at most 10", most, copied/l.End)
		}
	}
}

func TestCompactionDuringACopy(t *testing.T) {
	for name, c := range map[string]struct {
		cleaned, purged int64
		whole           bool
		took            time.Duration
		fails, doubts   bool
	}{
		"nothing":                      {cleaned: 40, purged: 10},
		"a tombstone that was copied":  {purged: 30},
		"a tombstone that may be lost": {purged: 31, fails: true},
		"a quick whole copy":           {purged: 35, whole: true, took: time.Second},
		"a slow whole copy":            {purged: 35, whole: true, took: time.Minute, fails: true},
		"a record from after the cut":  {cleaned: 46, doubts: true},
		"a commit from after the cut":  {cleaned: 41, doubts: true},
		"a slow copy that missed none": {purged: 10, whole: true, took: time.Minute},
	} {
		atCut := &storagev1.TierDescription{HighWatermark: 45, LastStableOffset: 40, Compaction: &storagev1.Compaction{PurgedOffset: 10}}
		got := plan(Log{}, atCut, rules{config: configdef.Topic{CleanupCompact: true, DeleteRetentionMs: 2000}})
		got.From = 30
		now := &storagev1.TierDescription{Compaction: &storagev1.Compaction{CleanedOffset: c.cleaned, PurgedOffset: c.purged}}
		if got.checkCompaction(described{now, nil}, c.whole, c.took); got.Failure != "" != c.fails || got.Doubt != "" != c.doubts {
			t.Errorf("%s: got the failure %q and the doubt %q", name, got.Failure, got.Doubt)
		}
	}
}
