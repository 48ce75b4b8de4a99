package points

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

var histories = flag.Int("histories", 8, "how many seeds TestRandomHistories tries")

const north, south = "_t4k3x9q-", "_t5m2w8r-"

// modelRecord is a tombstone if its value is 0.
type modelRecord struct {
	offset, key, value int64
}

// modelLog is a topic of one partition. Its slices are never changed in place, so a copy of it is a hold.
type modelLog struct {
	name                            string
	id                              uuid.UUID
	compacted, excluded, offline    bool
	records                         []modelRecord
	epochs                          []kafka.EpochStart
	start, end, cleanedTo, purgedTo int64
}

func (l *modelLog) filter(keep func(modelRecord) bool) {
	l.records = slices.DeleteFunc(slices.Clone(l.records), func(r modelRecord) bool { return !keep(r) })
}

func (l *modelLog) compaction() *storagev1.Compaction {
	return &storagev1.Compaction{CleanedOffset: l.cleanedTo, PurgedOffset: l.purgedTo}
}

// compact drops replaced records, and with purge the tombstones that an earlier pass has seen.
func (l *modelLog) compact(purge bool) {
	newest := map[int64]int64{}
	for _, r := range l.records {
		newest[r.key] = r.offset
	}
	if purge {
		l.purgedTo = l.cleanedTo
	}
	l.filter(func(r modelRecord) bool { return newest[r.key] == r.offset && (r.value != 0 || r.offset >= l.purgedTo) })
	l.cleanedTo = l.end
}

// table is what a consumer makes of records. Those of a log without compaction have their offsets as keys.
func table(records []modelRecord) map[int64]int64 {
	values := map[int64]int64{}
	for _, r := range records {
		values[r.key] = r.value
		if r.value == 0 {
			delete(values, r.key)
		}
	}
	return values
}

type place struct {
	key      string
	position int64
}

// history is a cluster to which anything may happen between any two steps of its writer.
type history struct {
	*site
	random *rand.Rand
	// calm makes disturbances so many times rarer.
	calm  int
	logs  []modelLog
	epoch int32
	runs  map[place][]modelRecord
	// cuts has the logs as they were at each cut.
	cuts map[ID][]modelLog
	// sweep has begun, and has yet to run.
	sweep func() error
	// lastAtomic has the newest point that was atomic for each topic.
	lastAtomic map[string]ID
}

func newHistory(t *testing.T, seed uint64) *history {
	h := &history{
		site: newSite(t, 6*minute), random: rand.New(rand.NewPCG(seed, 0)), calm: 1,
		runs: map[place][]modelRecord{}, cuts: map[ID][]modelLog{}, lastAtomic: map[string]ID{},
	}
	if seed%4 == 0 { // Only then do logs get enough pieces to be merged.
		h.calm = 8
		h.retention = 40 * minute
	}
	for i, name := range []string{north + "events", north + "table", south + "events", south + "table", "scratch"} {
		h.logs = append(h.logs, modelLog{name: name, id: uuid.Random(), compacted: i%2 == 1, excluded: i == 4, epochs: []kafka.EpochStart{{}}})
	}
	h.store.refuses = func(string) bool { return h.oneIn(60) }
	return h
}

func (h *history) oneIn(n int) bool { return h.random.IntN(n*h.calm) == 0 }

func (h *history) elect(l *modelLog) {
	h.epoch++
	earlier := slices.DeleteFunc(slices.Clone(l.epochs), func(e kafka.EpochStart) bool { return e.StartOffset >= l.end })
	l.epochs = append(earlier, kafka.EpochStart{Epoch: h.epoch, StartOffset: l.end})
}

// live lets clients, the cleaner and the sweep do something.
func (h *history) live() {
	h.now++
	for i := range h.logs {
		l := &h.logs[i]
		for range h.random.IntN(3) {
			r := modelRecord{offset: l.end, key: l.end, value: h.random.Int64()}
			if l.compacted {
				r.key = h.random.Int64N(40)
				r.value *= h.random.Int64N(2)
			}
			l.records = append(slices.Clip(l.records), r)
			l.end++
		}
		switch {
		case l.compacted && h.oneIn(10):
			l.compact(h.random.IntN(2) == 0)
		case !l.compacted && h.oneIn(20):
			l.start = min(l.end, l.start+h.random.Int64N(60))
			l.filter(func(r modelRecord) bool { return r.offset >= l.start })
		}
	}
	if h.sweep != nil && h.random.IntN(4) == 0 {
		h.sweep()
		h.sweep = nil
	}
}

// disturb does what happens only between two attempts.
func (h *history) disturb() {
	for i := range h.logs {
		switch l := &h.logs[i]; {
		case l.offline && h.random.IntN(10) == 0, h.oneIn(80):
			l.offline = !l.offline
		case h.oneIn(30): // The election may be unclean.
			l.end = max(l.start, l.cleanedTo, l.end-h.random.Int64N(8))
			l.filter(func(r modelRecord) bool { return r.offset < l.end })
			h.elect(l)
		case h.oneIn(200):
			*l = modelLog{name: l.name, id: uuid.Random(), compacted: l.compacted, excluded: l.excluded, epochs: []kafka.EpochStart{{}}}
		}
	}
	switch {
	case h.oneIn(10):
		h.sweep = nil
		h.restart()
	case h.oneIn(20):
		h.rollBack()
	}
}

func (h *history) rollBack() {
	atomic := slices.DeleteFunc(h.points(), func(p *Point) bool { return p.Doubt != "" })
	if len(atomic) == 0 {
		return
	}
	p := atomic[h.random.IntN(len(atomic))]
	h.restore = recovery.Cluster{Point: int64(p.ID), Partial: h.oneIn(4)}
	h.restoreEpoch = h.epoch + 1
	h.logs = slices.Clone(h.cuts[p.ID])
	for i := range h.logs {
		l := &h.logs[i]
		l.records = h.read(p, l)
		l.cleanedTo = 0
		l.purgedTo = 0
		h.elect(l)
		// An unclean election must not reach back to records that have replaced others.
		if l.compacted {
			l.cleanedTo = h.cuts[p.ID][i].cleanedTo
		}
	}
	h.sweep = nil
	clear(h.lastAtomic)
	h.restart()
}

func (h *history) cut() (topics []cutTopic) {
	for _, l := range h.logs {
		at := cutLog{TierDescription: &storagev1.TierDescription{
			LogStartOffset: l.start, HighWatermark: l.end, LastStableOffset: l.end, Compaction: l.compaction(),
			LeaderEpoch: l.epochs[len(l.epochs)-1].Epoch, Epochs: storage.ProtoEpochs(l.epochs), Held: true,
		}}
		if l.offline {
			at = cutLog{doubt: "it has no leader"}
		}
		topics = append(topics, cutTopic{
			Topic: Topic{Name: l.name, ID: l.id}, rules: rules{compacted: l.compacted, excluded: l.excluded}, logs: []cutLog{at},
		})
	}
	return topics
}

// pack copies a part of each range from the held logs or, if there are none, from the current ones.
func (h *history) pack(req *tieringv1.PackRequest, held []modelLog) *tieringv1.PackResponse {
	resp := new(tieringv1.PackResponse)
	key := packKey(sharedFolder, ID(req.GetPoint()), uuid.Zero)
	for _, r := range req.GetRanges() {
		result := &tieringv1.PackedRange{NextOffset: r.GetFromOffset()}
		resp.Ranges = append(resp.Ranges, result)
		i := slices.IndexFunc(h.logs, func(l modelLog) bool { return l.name == r.GetTopic() })
		l := h.logs[i]
		if held != nil {
			l = held[i]
		} else if r.GetCompacted() {
			result.Compaction = l.compaction()
			if h.oneIn(10) {
				result.Failure = "its leader is away"
				continue
			}
		}
		if l.start > r.GetFromOffset() {
			result.LogStartOffset = l.start
			continue
		}
		result.NextOffset = r.GetEndOffset()
		if h.oneIn(3) {
			result.NextOffset -= h.random.Int64N(r.GetEndOffset() - r.GetFromOffset() + 1)
		}
		l.filter(func(record modelRecord) bool {
			return record.offset >= r.GetFromOffset() && record.offset < result.GetNextOffset()
		})
		if size := int64(len(l.records)); size > 0 {
			h.grow(key, int64(headerBytes+len(l.name)))
			position := h.grow(key, size)
			h.runs[place{key, position}] = l.records
			result.Pieces = []*tieringv1.PackedPiece{{Key: key, Position: position, SizeBytes: size, NextOffset: l.records[size-1].offset + 1}}
		}
	}
	return resp
}

func (h *history) attempt() {
	d := h.draft(h.cut())
	held := slices.Clone(h.logs)
	h.cuts[d.cut.id] = held
	for req := d.nextStep(0); req != nil; req = d.nextStep(0) {
		h.live()
		if h.oneIn(6) {
			held = nil
		}
		succeed(h.t, d.apply(req, h.pack(req, held), h.now.Time()))
		h.chain.copied = d.checkpoint(h.now.Time())
		if h.oneIn(4) {
			h.chain.save(h.t.Context(), h.chain.copied, h.upkeep())
		}
		if h.oneIn(8) {
			return
		}
	}
	p := h.finish(d)
	var err error
	if h.oneIn(15) {
		err = h.chain.commit(h.t.Context(), p) // The bucket may have manifests of format 0.
	} else {
		err = h.commit(p)
	}
	for i, l := range h.logs {
		doubt := p.atomicityFor(l.name).Doubt
		tenantIsUp := l.excluded || !l.offline && !h.logs[i^1].offline
		if held != nil && tenantIsUp && doubt != "" {
			h.t.Fatalf("point %d is not atomic for %s, whose tenant had no trouble: %s", p.ID, l.name, doubt)
		}
		if doubt == "" && err == nil {
			h.lastAtomic[l.name] = p.ID
		}
	}
	if err == nil && h.sweep == nil {
		h.sweep = h.beginSweep()
	}
}

func (h *history) points() (points []*Point) {
	listed, err := h.bucket.listPoints(h.t.Context(), pointsFolder)
	succeed(h.t, err)
	for _, o := range listed {
		p, err := h.bucket.load(h.t.Context(), o, ID(0).Time())
		succeed(h.t, err)
		points = append(points, p)
	}
	return points
}

// read returns the records that a restore would append.
func (h *history) read(p *Point, of *modelLog) (records []modelRecord) {
	l := p.log(of.name, of.id, 0)
	next := l.Start
	for _, piece := range l.Pieces {
		for _, r := range h.runs[place{piece.Key, piece.Position}] {
			if r.offset >= next && r.offset < l.End {
				records = append(records, r)
				next = r.offset + 1
			}
		}
	}
	return records
}

func (h *history) check() {
	points := h.points()
	for _, p := range points {
		for key := range p.usedBytes() {
			if _, exists := h.store.sizes[h.bucket.root()+key]; !exists {
				h.t.Fatalf("point %d has lost %s", p.ID, key)
			}
		}
		for _, l := range h.cuts[p.ID] {
			got := table(h.read(p, &l))
			want := table(l.records)
			if !l.excluded && p.atomicityFor(l.name).Doubt == "" && !maps.Equal(got, want) {
				h.t.Fatalf("point %d is atomic for %s and has %v, want %v", p.ID, l.name, got, want)
			}
		}
	}
	for topic, id := range h.lastAtomic {
		if !slices.ContainsFunc(points, func(p *Point) bool { return p.ID >= id && p.atomicityFor(topic).Doubt == "" }) {
			h.t.Fatalf("point %d, the last atomic one for %s, is gone", id, topic)
		}
	}
}

// No kept point loses an object, an atomic one has what existed at its cut, each tenant keeps its last atomic point, and once the
// troubles are over, the store keeps nothing from before.
func TestRandomHistories(t *testing.T) {
	for seed := range uint64(*histories) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			h := newHistory(t, seed)
			for round := range 100 {
				h.live()
				h.disturb()
				h.attempt()
				if ID(round)*minute%(h.retention/2) == 0 {
					h.check()
				}
			}

			troublesEnded := h.now
			h.store.refuses = func(string) bool { return false }
			for range 3 {
				h.now += h.retention
				succeed(t, h.commit(h.finish(h.draft(nil))))
				succeed(t, h.beginSweep()())
			}
			for key := range h.store.sizes {
				if id, _ := parseName(key); id <= troublesEnded {
					t.Fatalf("the store still has %s after all topics were deleted and their points have expired", key)
				}
			}
		})
	}
}
