package points

import (
	"slices"
	"testing"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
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
	tiered := func(r *rules) { r.tiered = true }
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
			func(_ *Log, d *leader, r *rules) {
				tiered(r)
				r.excluded = true
				d.RemoteEndOffset = 20
			}, result{0, 20, 40, 0}},
		"being restored": {
			func(_ *Log, d *leader, r *rules) {
				tiered(r)
				r.excluded = true
				r.refilled = true
				d.RemoteEndOffset = 20
			}, result{0, 20, 20, 0}},
		"a clean election": {func(_ *Log, d *leader, _ *rules) {
			d.LeaderEpoch = 2
			d.Epochs = epochs(1, 0, 2, 35)
		}, result{0, 0, 30, 3}},
		"an unclean election": {
			func(_ *Log, d *leader, _ *rules) {
				d.LeaderEpoch = 2
				d.Epochs = epochs(1, 0, 2, 25)
			}, result{0, 0, 20, 2}},
		"another history": {func(_ *Log, d *leader, _ *rules) {
			d.LeaderEpoch = 2
			d.Epochs = epochs(2, 0)
		}, result{0, 0, 0, 0}},
		"a shorter log": {func(_ *Log, d *leader, _ *rules) { d.HighWatermark = 15 }, result{0, 0, 10, 1}},
		"an upload":     {func(_ *Log, d *leader, r *rules) { tiered(r); d.RemoteEndOffset = 20 }, result{0, 20, 30, 1}},
		"a new leader that has not heard of it": {func(l *Log, d *leader, r *rules) {
			tiered(r)
			l.Base = 10
			d.LeaderEpoch = 2
			d.Epochs = epochs(1, 0, 2, 35)
		}, result{0, 10, 30, 2}},
		"a restored cluster that never made it": {func(l *Log, d *leader, r *rules) {
			tiered(r)
			l.Base = 10
			d.LeaderEpoch = 2
			d.Epochs = epochs(1, 0, 2, 35)
			r.restoreEpoch = 2
		}, result{0, 0, 0, 0}},
		"tiering switched off": {func(l *Log, _ *leader, _ *rules) { l.Base = 10 }, result{0, 0, 0, 0}},
		"tombstones that it has": {
			func(_ *Log, d *leader, _ *rules) { d.Compaction.PurgedOffset = 30 }, result{0, 0, 30, 3}},
		"a tombstone that it lacks": {
			func(_ *Log, d *leader, _ *rules) { d.Compaction.PurgedOffset = 31 }, result{0, 0, 0, 0}},
		"an interrupted copy of a log whose tombstones had gone before": {func(l *Log, d *leader, _ *rules) {
			l.Unfinished = Unfinished{Since: 1, PurgedTo: 35}
			d.Compaction.PurgedOffset = 35
		}, result{0, 0, 30, 3}},
		"an interrupted copy of a log that has lost tombstones since": {func(l *Log, d *leader, _ *rules) {
			l.Unfinished = Unfinished{Since: 1, PurgedTo: 35}
			d.Compaction.PurgedOffset = 36
		}, result{0, 0, 0, 0}},
		"compacted a little": {
			func(l *Log, d *leader, _ *rules) {
				l.WholeBytes = 200
				d.Compaction.CleanedOffset = 20
			}, result{0, 0, 30, 3}},
		"compacted, and doubled": {
			func(l *Log, d *leader, _ *rules) {
				l.WholeBytes = 100
				d.Compaction.CleanedOffset = 20
			}, result{0, 0, 0, 0}},
		"a compacted mirror that may have been copied again": {
			func(l *Log, d *leader, _ *rules) {
				l.CompactedMirror = true
				d.LeaderEpoch = 2
			}, result{0, 0, 0, 0}},
	} {
		prev := Log{
			End: 30, LeaderEpoch: 1, Epochs: []kafka.EpochStart{{Epoch: 1}}, Pieces: []Piece{shared(1, 10, 100), shared(2, 20, 100), shared(3, 30, 100)},
		}
		d := &leader{HighWatermark: 40, LeaderEpoch: 1, Epochs: epochs(1, 0), Compaction: &storagev1.Compaction{}}
		r := rules{}
		c.change(&prev, d, &r)
		planned := plan(4, prev, cutLog{TierDescription: d}, r)
		upkeep{pointsKept: 1}.schedule([]*task{planned})
		l := planned.log
		if r.excluded && planned.hasWork() {
			t.Errorf("%s: it is to be copied, want nothing to do", name)
		}
		if got := (result{l.Start, l.Base, l.End, int64(len(l.Pieces))}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestAPointNeverHasAPartOfARewrite(t *testing.T) {
	parent := Log{End: 10, Epochs: []kafka.EpochStart{{}}, Pieces: []Piece{shared(1, 10, 100)}}
	for name, c := range map[string]struct {
		start  int64
		result *tieringv1.PackedRange
		pieces []Piece
	}{
		"a trim overtakes the copy":   {0, &tieringv1.PackedRange{LogStartOffset: 35}, nil},
		"the copy of a rewrite fails": {20, &tieringv1.PackedRange{NextOffset: 30, Failure: "no leader"}, []Piece{shared(2, 30, 100)}},
	} {
		d := &storagev1.TierDescription{LogStartOffset: c.start, HighWatermark: 40, Epochs: []*storagev1.EpochStart{{}}}
		planned := plan(2, parent, cutLog{TierDescription: d}, rules{rewritten: true})
		planned.apply(c.result, c.pieces, 2)
		if got := planned.outcome(parent); got.Start != 0 || got.End != 10 || planned.doubt == "" {
			t.Errorf("%s: got offsets %d to %d and the doubt %q, want the parent's 0 to 10 and a doubt", name, got.Start, got.End, planned.doubt)
		}
	}
}

func TestOldPiecesAreCopiedAgainOnlyBesideDeletedRecords(t *testing.T) {
	pieces := []Piece{shared(1, 10, 100), shared(2, 20, 100), {Key: "own", Bytes: ownBytes, Next: 30}}
	for name, c := range map[string]struct {
		start, deadBytes int64
		oldBefore        ID
		want             stretch
	}{
		"packs that are needed whole":     {oldBefore: 3},
		"an old pack with a deleted run":  {oldBefore: 3, deadBytes: 1, want: stretch{1, 2}},
		"a young pack with a deleted run": {oldBefore: 2, deadBytes: 1},
		"a trim into an old piece":        {oldBefore: 3, start: 5, want: stretch{0, 2}},
		"a trim between two pieces":       {oldBefore: 3, start: 10},
	} {
		l := Log{End: 30, Epochs: []kafka.EpochStart{{}}, Pieces: pieces}
		p := &Point{Topics: []Topic{{Name: "t", Logs: []Log{l}}}}
		packs := []blob.Info{{Key: pieces[1].Key, Bytes: headerBytes + 1 + 100 + c.deadBytes}}
		d := &storagev1.TierDescription{LogStartOffset: c.start, HighWatermark: 30, Epochs: []*storagev1.EpochStart{{}}}
		planned := plan(4, l, cutLog{TierDescription: d}, rules{})
		upkeep{oldBefore: c.oldBefore, pointsKept: 1, inspection: inspectPacks(p.usedBytes(), packs, c.oldBefore)}.schedule([]*task{planned})
		if planned.again != c.want {
			t.Errorf("%s: got %+v, want %+v", name, planned.again, c.want)
		}
	}
}

func TestCompactedLogsThatComeDueTogetherTakeTurns(t *testing.T) {
	var tasks []*task
	for range 100 {
		l := Log{End: 100, WholeBytes: 4 << 20, Epochs: []kafka.EpochStart{{}}, Pieces: []Piece{{Key: "own", Bytes: 10 << 20, Next: 100}}}
		d := &storagev1.TierDescription{HighWatermark: 101, Epochs: []*storagev1.EpochStart{{}}, Compaction: &storagev1.Compaction{CleanedOffset: 90}}
		tasks = append(tasks, plan(4, l, cutLog{TierDescription: d}, rules{compacted: true}))
	}
	upkeep{pointsKept: day}.schedule(tasks)
	if whole := slices.DeleteFunc(tasks, func(t *task) bool { return t.log.End > 0 }); len(whole) != 2 {
		t.Errorf("%d logs are copied whole, want the 2 that cost as much as the new records", len(whole))
	}
}

func TestOnlyAGrowingLogIsMerged(t *testing.T) {
	l := Log{End: 40, Epochs: []kafka.EpochStart{{}}}
	for offset := range l.End {
		l.Pieces = append(l.Pieces, shared(1, offset+1, 100))
	}
	for end, want := range map[int64]int{40: 0, 41: 40} {
		d := &storagev1.TierDescription{HighWatermark: end, Epochs: []*storagev1.EpochStart{{}}}
		planned := plan(2, l, cutLog{TierDescription: d}, rules{})
		upkeep{pointsKept: day, maxPieces: maxSharedPieces}.schedule([]*task{planned})
		if got := planned.again.count(); got != want {
			t.Errorf("with the end %d: %d pieces are merged, want %d", end, got, want)
		}
	}
}

func TestATrimIsADoubtOnlyWithoutAHold(t *testing.T) {
	for _, held := range []bool{false, true} {
		d := &storagev1.TierDescription{Held: held, LogStartOffset: 10, HighWatermark: 10}
		first := plan(1, Log{}, cutLog{TierDescription: d}, rules{})
		second := plan(2, first.log, cutLog{TierDescription: d}, rules{})
		if (first.doubt == "") != held || second.doubt != "" {
			t.Errorf("held=%t: got the doubt %q, and %q for the next point", held, first.doubt, second.doubt)
		}
	}
}

func TestAStartThatMovesDuringTheCut(t *testing.T) {
	type result struct {
		start, base int64
		doubts      bool
	}
	for name, c := range map[string]struct {
		held                bool
		local, now, trimmed int64
		want                result
	}{
		"it stays":                 {true, 20, 10, 10, result{10, 30, false}},
		"retention":                {true, 20, 20, 0, result{20, 30, false}},
		"a trim of held records":   {true, 10, 35, 35, result{10, 10, false}},
		"a trim of remote records": {true, 20, 15, 15, result{15, 30, true}},
		"a trim of both":           {true, 20, 35, 35, result{20, 20, true}},
		"anything without a hold":  {false, 10, 20, 0, result{20, 30, true}},
	} {
		at := cutLog{TierDescription: &storagev1.TierDescription{
			Held: c.held, LogStartOffset: 10, LocalLogStartOffset: c.local, RemoteEndOffset: 30, HighWatermark: 40,
		}}
		at.follow(&storagev1.TierDescription{LogStartOffset: c.now, TrimmedOffset: c.trimmed})
		planned := plan(1, Log{}, at, rules{tiered: true})
		if got := (result{planned.log.Start, planned.log.Base, planned.doubt != ""}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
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
		got := plan(1, Log{}, cutLog{TierDescription: atCut}, rules{compacted: true, tombstonesKeptMs: 2000})
		got.log.End = 30
		if !c.whole {
			got.log.Unfinished = Unfinished{}
		}
		now := &storagev1.Compaction{CleanedOffset: c.cleaned, PurgedOffset: c.purged}
		got.apply(&tieringv1.PackedRange{NextOffset: 45, Compaction: now}, nil, 1+ID(c.took.Milliseconds()))
		if got.failed != c.fails || (got.doubt != "") != (c.fails || c.doubts) {
			t.Errorf("%s: got failed=%t and the doubt %q", name, got.failed, got.doubt)
		}
	}
}
