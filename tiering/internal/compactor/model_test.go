package compactor

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

var seeds = flag.Int("seeds", 15, "how many histories TestModel plays")

// model plays a random history in a world.
type model struct {
	*world
	random *rand.Rand
	// keys is how many there are. A smaller number keeps tombstones from getting old.
	keys    int
	point   *point
	readers []*reader
	// cuts are the other recovery points, which are never restored.
	cuts []cut
	// lastEpoch is the highest that any history has had.
	lastEpoch int32
	discarded map[string]bool
}

// point is a recovery point.
type point struct {
	log       history
	records   [][]byte
	remoteEnd int64
}

// reader consumes the log a piece at a time.
type reader struct {
	table
	beganMs, next int64
}

// TestModel wants any chain of the store's objects to give the exact table, whatever has happened, and a deleted key to leave.
// Each kept recovery point must have its objects, and no key that counts as erased may be stored.
func TestModel(t *testing.T) {
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			m := newModel(t, seed)
			if seed%3 == 0 {
				m.compactLocally()
			}
			for step := range 400 {
				m.any(true)
				m.checkChains()
				if step%5 == 0 {
					m.checkPoints()
				}
			}
			m.checkDeletedKeysLeave()
		})
	}
}

func pick[T any](m *model, among ...T) T { return among[m.random.IntN(len(among))] }

func newModel(t *testing.T, seed uint64) *model {
	m := &model{world: newWorld(t), random: rand.New(rand.NewPCG(seed, 0)), discarded: map[string]bool{}}
	m.keys = pick(m, 8, 30)
	m.keptMs = pick(m, int64(0), 0, 30)
	m.mergeBytes = pick(m, int64(1), 600, 1<<20)
	m.limits.DedupeBytes = pick(m, int64(5*24), 60*24, 1<<20)
	m.config.DeleteRetentionMs = pick(m, int64(0), 10, 40)
	m.config.MaxCompactionLagMs = pick(m, int64(20), math.MaxInt64)
	if m.random.IntN(5) == 0 {
		m.config.CleanupDelete = true
		m.config.RetentionMs = 200
	}
	if m.random.IntN(2) == 0 {
		m.limits.SpillFactor = spillFactor
	}
	if seed%2 == 1 {
		m.dropsGenerations = true
		m.keptMs = 30
	}
	m.between = func() {
		fuse := m.fuse
		m.fuse = math.MaxInt
		m.checkChains()
		for m.random.IntN(4) == 0 {
			m.any(false)
		}
		m.fuse = fuse
	}
	return m
}

// compactLocally gives the partition a past in which each disk has compacted at its own pace.
func (m *model) compactLocally() {
	for range 120 {
		m.nowMs++
		switch d := pick(m, m.disks...); m.random.IntN(12) {
		case 0:
			d.roll()
		case 1:
			if d == m.disks[0] || m.random.IntN(8) == 0 {
				d.clean()
			}
		default:
			m.produce()
		}
	}
	m.elect(m.random.IntN(2))
}

// any takes a random step. Only one between rounds may be a round, or replace the shard's log.
func (m *model) any(betweenRounds bool) {
	m.nowMs++
	switch n := m.random.IntN(100); {
	case n < 36:
		m.produce()
	case n < 48:
		pick(m, m.disks...).roll()
	case n < 60:
		m.mayCrash(m.pass)
	case n < 70:
		m.retain(pick(m, m.disks...), 1+m.random.IntN(30))
	case n < 72:
		m.elect(1 - m.leader)
	case n < 80:
		m.read()
	case n < 82:
		m.loseObject()
	case n < 83:
		m.rewriteShard()
	case !betweenRounds:
	case n < 84:
		m.loseShard()
	case n < 86:
		m.restore()
	default:
		m.mayCrash(func() error {
			_, err := m.round()
			return err
		})
	}
}

func (m *model) mayCrash(work func() error) {
	if m.random.IntN(4) == 0 {
		m.fuse = m.random.IntN(12)
	}
	err := work()
	crashed := m.fuse < 0
	m.fuse = math.MaxInt
	// A round may find that an object has gone which a repair has replaced.
	_, ofSegment := errors.AsType[*keeper.SegmentError](err)
	if !crashed && !errors.Is(err, keeper.ErrOvertaken) && !ofSegment {
		m.must(err)
	}
}

func (m *model) produce() {
	producer := pick(m, int64(-1), 0, 1)
	if _, isOpen := m.log.open[producer]; isOpen && m.random.IntN(5) < 2 {
		m.finish(producer, pick(m, recordbatch.Commit, recordbatch.Abort))
		return
	}
	var keys []string
	for range 1 + m.random.IntN(2) {
		keys = append(keys, fmt.Sprintf("k%d%s", m.random.IntN(m.keys), pick(m, "", "", "-")))
	}
	m.write(producer, keys...)
}

// read moves each reader on. One that gets to the end within delete.retention.ms must have the exact table.
func (m *model) read() {
	if m.disks[m.leader].start() >= m.segments().Compaction().LocallyCleanedOffset {
		m.readers = append(m.readers, &reader{table: newTable(), beganMs: m.nowMs})
	}
	whole := m.joined(m.living(), m.disks[m.leader])
	end := m.log.lastStable()
	m.readers = slices.DeleteFunc(m.readers, func(r *reader) bool {
		if m.nowMs-r.beganMs >= m.config.DeleteRetentionMs || m.disks[m.leader].start() < m.segments().Compaction().LocallyCleanedOffset {
			return true
		}
		if m.segments().Compaction().RoundMs == 0 || m.log.start > 0 {
			return true // The replicas differ, or retention has removed tombstones.
		}
		to := min(end, r.next+1+m.random.Int64N(end+1))
		r.read(whole.within(r.next, to).batches, whole.aborted, r.next, to)
		r.next = to
		if wrong := m.wrongTable(r.table); to == end && wrong != "" {
			m.t.Fatalf("a reader that began %d ms ago: %s", m.nowMs-r.beganMs, wrong)
		}
		return to == end
	})
}

// loseObject takes an object away while somebody has put older ones back, and has it repaired. If that fails, the object comes back.
func (m *model) loseObject() {
	spans := m.spans()
	if len(spans) == 0 {
		return
	}
	lost := pick(m, spans...)
	m.cuts = nil
	present := m.bucket()
	var foreign []*object
	for _, o := range m.objects {
		if !slices.Contains(present, o) && o.base <= lost.Last && o.end > lost.First && m.isFromOneReplica(o) {
			foreign = append(foreign, o)
			m.putBack(o)
		}
	}
	m.remove(m.objectOf(lost))
	nodes := []keeper.Node{{ID: 0, Tier: m.disks[0]}, {ID: 1, Tier: m.disks[1]}}
	left, err := m.newPass().Restore(m.t.Context(), lost.Entry, nodes)
	if errors.Is(err, keeper.ErrNoReplica) {
		left, err = m.newPass().AdoptSubstitutes(m.t.Context(), left)
		if !errors.Is(err, keeper.ErrOnlyOlder) {
			m.must(err)
		}
	}
	if len(left) > 0 || m.point != nil {
		m.putBack(m.objectOf(lost))
	}
	known := m.knownKeys()
	for _, o := range foreign {
		if !known[o.key] {
			m.remove(o)
		}
	}
}

// isFromOneReplica is false for the objects of a first upload that was discarded, which no invariant covers.
func (m *model) isFromOneReplica(o *object) bool { return !m.discarded[o.key] }

// loseShard lets the shard's log lose its end, or all. Passes and repairs then take what the store has.
func (m *model) loseShard() {
	if slices.ContainsFunc(m.bucket(), func(o *object) bool { return !m.isFromOneReplica(o) }) || m.point != nil {
		return
	}
	if state := m.segments().Compaction(); min(m.disks[0].start(), m.disks[1].start()) < state.LocallyCleanedOffset {
		return
	}
	m.load(nil)
	m.cuts = nil
	for range m.disks { // A pass adopts only what its leader lacks.
		m.elect(1 - m.leader)
		m.must(m.pass())
	}
	if m.lag.LostOffsets > 0 {
		m.t.Fatalf("%d offsets are lost with the shard's log, want none", m.lag.LostOffsets)
	}
}

// rewriteShard lets a new owner load only a rewrite of the log, which must give the same state.
func (m *model) rewriteShard() {
	before := m.segments().Compaction()
	from := len(m.records)
	for length := -1; length < len(m.records); {
		length = len(m.records)
		m.must(m.decide(remotestate.Rewrite{}))
	}
	lag := m.lag
	if len(m.records) > from {
		m.load(m.records[m.random.IntN(from+1):])
	}
	m.lag = lag
	if after := m.segments().Compaction(); after != before {
		m.t.Fatalf("got the state %+v after a rewrite, want %+v", after, before)
	}
}

// restore takes a recovery point, or restores the cluster from the one that it has. The store keeps what the lost cluster wrote.
func (m *model) restore() {
	if m.point == nil {
		if m.remoteEnd > 0 && min(m.disks[0].start(), m.disks[1].start()) >= m.segments().Compaction().LocallyCleanedOffset {
			m.point = &point{m.log.clone(), slices.Clone(m.records), m.remoteEnd}
			m.pinnedMs = m.nowMs
		}
		return
	}
	p := m.point
	m.point = nil
	m.pinnedMs = math.MaxInt64
	m.lastEpoch = max(m.lastEpoch, m.log.epoch()) + 1
	m.log = p.log
	m.log.beginEpoch(m.lastEpoch)
	m.load(p.records)
	m.readers = nil
	m.cuts = nil
	m.restoreEpoch = m.lastEpoch
	for _, d := range m.disks {
		rest := piece{batches: m.log.batches, aborted: m.log.aborted}.within(p.remoteEnd, m.log.end)
		*d = disk{w: m.world, segments: []*piece{&rest}}
	}
	m.abortAll()
	m.elect(0)
	m.must(m.pass())
	bucket := m.bucket()
	for _, s := range m.spans() {
		if !slices.Contains(bucket, m.objectOf(s)) {
			m.t.Fatalf("the restored cluster lacks the object of offsets %d-%d", s.First, s.Last)
		}
	}
}

// checkPoints takes another recovery point, and checks those that are kept, and the erasure.
func (m *model) checkPoints() {
	m.t.Helper()
	if min(m.disks[0].start(), m.disks[1].start()) >= m.segments().Compaction().LocallyCleanedOffset && m.remoteEnd > 0 {
		m.cuts = append(m.cuts, m.cut())
	}
	m.cuts = m.checkCuts(m.cuts)
	m.checkErasure()
}

// checkChains checks the living chain, and a random one of all objects that could be adopted.
func (m *model) checkChains() {
	m.t.Helper()
	m.noteDiscarded()
	m.check("the living segments", m.living())
	log := m.leaderLog()
	ancestry := remotestate.AncestryOf(log.Epochs)
	bucket := m.bucket()
	var chain []piece
	var names []string
	for next := log.Start; next < max(m.disks[0].start(), m.disks[1].start()); next = chain[len(chain)-1].end {
		var candidates []piece
		for _, o := range bucket {
			end := min(o.end-1, ancestry.SharedUntil(o.epochs)) + 1
			if o.base <= next && next < end && m.isFromOneReplica(o) && remotestate.RefusalOf(o.base, o.stamp, log, 0) == "" {
				candidates = append(candidates, o.within(next, end))
			}
		}
		chain = append(chain, pick(m, candidates...))
		names = append(names, fmt.Sprint(stored(chain[len(chain)-1])))
	}
	m.check("the chain "+strings.Join(names, " "), chain)
}

// noteDiscarded remembers the objects below the locally cleaned offset that have been marked while the disks had everything.
func (m *model) noteDiscarded() {
	cleaned := m.segments().Compaction().LocallyCleanedOffset
	if cleaned == 0 || max(m.disks[0].start(), m.disks[1].start()) > m.log.start {
		return
	}
	living := map[string]bool{}
	for _, s := range m.spans() {
		living[m.objectOf(s).key] = true
	}
	for _, o := range m.bucket() {
		m.discarded[o.key] = m.discarded[o.key] || o.base < cleaned && !living[o.key]
	}
}

// checkDeletedKeysLeave lets the partition rest, and wants the store to have exactly the table then.
func (m *model) checkDeletedKeysLeave() {
	m.between = nil
	m.pinnedMs = math.MaxInt64
	m.config.MaxCompactionLagMs = 20
	m.limits.DedupeBytes = 1 << 20
	m.abortAll()
	restsFromMs := m.nowMs
	for range 30 {
		m.nowMs += 10
		m.tier()
		m.sweep()
		if _, err := m.round(); !errors.Is(err, keeper.ErrOvertaken) { // A duplicate may win once an index is taken apart.
			m.must(err)
		}
		m.checkChains()
		m.checkPoints()
	}
	if e := m.lag.Compaction.Erasure; e.BeforeMs <= restsFromMs || e.WaitsFor != "" {
		m.t.Fatalf("got the erasure %+v, want it to be complete; the state is %+v", e, m.segments().Compaction())
	}
	want := newTable()
	want.read(m.log.batches, m.log.aborted, m.log.start, m.log.end)
	for _, o := range m.bucket() {
		for _, record := range stored(o.piece) {
			key, _, _ := strings.Cut(record, "@")
			if key != "marker" && record != fmt.Sprintf("%s@%d", key, want.values[key]) {
				m.t.Fatalf("the store still has %s in offsets %d-%d; the status is %+v, and the state %+v",
					record, o.base, o.end-1, m.lag.Compaction, m.segments().Compaction())
			}
		}
	}
	if c := m.lag.Compaction; c.WaitsFor != "" || c.OverdueMs > 0 || c.DirtyBytes > 0 {
		m.t.Fatalf("got the status %+v, want nothing left to do", c)
	}
}

// sweep deletes the orphans, as fsck does when it is told to forget them.
func (m *model) sweep() {
	known := m.knownKeys()
	for _, o := range m.bucket() {
		if !known[o.key] {
			m.remove(o)
		}
	}
}

func (m *model) knownKeys() map[string]bool {
	known := map[string]bool{}
	for e, err := range m.segments().Walk(m.env.Indexes.Loader(m.t.Context())) {
		m.must(err)
		key, _ := m.store.ObjectKey(keeper.SegmentMetadata(&e))
		known[key] = true
	}
	return known
}
