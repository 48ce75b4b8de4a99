package compactor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/compaction"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

var (
	partition = kafka.TopicIDPartition{TopicID: uuid.UUID{7}}
	errCrash  = errors.New("the instance has crashed")
)

// world is a partition with two replicas, its shard and a store. Passes and rounds are the product's.
type world struct {
	t      testing.TB
	dir    string
	nowMs  int64
	config configdef.Topic

	log       history
	disks     []*disk
	leader    int
	remoteEnd int64

	machine *remotestate.Machine
	// records is the shard's log.
	records [][]byte
	store   objectstore.Manager
	// objects are all that have been seen in the store, by key.
	objects map[string]*object
	env     *keeper.Env
	lag     keeper.Lag

	// keptMs is how long recovery points keep what is marked. They also keep whatever is marked from pinnedMs on.
	keptMs, pinnedMs int64
	// dropsGenerations, restoreEpoch and acceptsOlder are for the passes, and isNearLimit and packed for their environment.
	dropsGenerations, acceptsOlder, isNearLimit bool
	restoreEpoch                                int32
	packed                                      keeper.Packed
	// value is that of each record.
	value []byte
	// fuse is the number of steps until a crash.
	fuse int
	// between, if set, runs before each step of a round.
	between    func()
	limits     compaction.Limits
	mergeBytes int64
	counters   keeper.Counters
}

// object is a segment's object, decoded.
type object struct {
	piece
	key    string
	data   []byte
	epochs []kafka.EpochStart
	stamp  remotelog.Stamp
}

func newWorld(t testing.TB) *world {
	w := &world{
		t: t, dir: storetest.Dir(t), nowMs: 1_000_000, machine: remotestate.New(), objects: map[string]*object{}, fuse: math.MaxInt,
		log:   history{open: map[int64]int64{}, epochs: []kafka.EpochStart{{}}},
		value: []byte("value"), packed: keeper.Packed{BeforeMs: math.MaxInt64, FromOffset: math.MaxInt64},
		pinnedMs: math.MaxInt64, limits: compaction.Limits{DedupeBytes: 1 << 20, LoadFactor: loadFactor}, mergeBytes: mergeBytes,
		config: configdef.Topic{
			CleanupCompact: true, RemoteStorageEnable: true, RetentionMs: -1, RetentionBytes: -1, LocalRetentionBytes: -1,
			DeleteRetentionMs: 10, MaxCompactionLagMs: math.MaxInt64, MinCleanableDirtyRatio: 0.01, IndexIntervalBytes: 100,
		},
	}
	for range 2 {
		w.disks = append(w.disks, &disk{w: w, segments: []*piece{{}}})
	}
	config, err := stores.Parse(map[string]string{"dir.path": filepath.Join(w.dir, "store")}, "", "cluster")
	w.must(err)
	w.store, err = stores.Open(t.Context(), "dir", config, segmentstore.Deps{Logger: slog.New(slog.DiscardHandler), Step: w.step})
	w.must(err)
	t.Cleanup(func() { _ = w.store.Close() })
	w.env = &keeper.Env{
		Store: w.store, Indexes: remoteindex.NewCache(w.store, 1<<20), Pace: new(keeper.Pace), Metrics: new(telemetry.Vec[string, keeper.Counters]),
		Copying: ratelimit.NewLimiter(ratelimit.Unlimited, time.Second), Forget: func(...*objectstore.SegmentMetadata) {}, MaxCustom: 128,
		Now: w.now, NewID: uuid.Random, Logger: slog.New(slog.DiscardHandler),
		Nodes:     func(id int32) (storage.Tier, error) { return w.disks[id], nil },
		Patience:  func() keeper.Patience { return keeper.Patience{Points: time.Duration(w.keptMs) * time.Millisecond} },
		NearLimit: func(string) bool { return w.isNearLimit },
		Packed:    func(context.Context, kafka.TopicIDPartition) (keeper.Packed, error) { return w.packed, nil },
		Needed: func(_ context.Context, _ string, _ uuid.UUID, marked time.Time) bool {
			return w.nowMs-marked.UnixMilli() < w.keptMs || marked.UnixMilli() >= w.pinnedMs
		},
	}
	return w
}

func (w *world) now() time.Time { return time.UnixMilli(w.nowMs) }

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) step(string) error {
	w.fuse--
	if w.fuse < 0 {
		return errCrash
	}
	return nil
}

// ClaimState and MayDelete implement keeper.Owner.
func (*world) ClaimState(context.Context) (remotestate.ClaimState, error) {
	return remotestate.Claimed, nil
}
func (*world) MayDelete(context.Context, ...string) error { return nil }

// View implements keeper.Metadata.
func (w *world) View(context.Context, kafka.TopicIDPartition) (*remotestate.View, error) {
	return &remotestate.View{Topic: "table", Partition: partition, Segments: w.segments()}, nil
}

func (w *world) segments() remotestate.Segments { return w.machine.Segments(partition) }

// Write implements keeper.Metadata. A crash comes before the record is written, or after.
func (w *world) Write(_ context.Context, r remotelog.Record) error {
	if err := w.step(""); err != nil {
		return err
	}
	return errors.Join(w.decide(remotestate.Write{Record: r}), w.step(""))
}

func (w *world) decide(c remotestate.Command) error {
	var code errcode.Code
	var e statemachine.Effects[remotelog.Record, remotestate.Reply]
	w.machine.Decide(w.now(), 1, c, &e)
	e.Answers(func(_ statemachine.Ticket, _ remotestate.Reply, c errcode.Code, _ bool) { code = c })
	for _, r := range e.Records() {
		w.machine.Apply(r)
		w.machine.Commit(w.now(), int64(len(w.records)), r, nil)
		w.records = append(w.records, remotelog.Append(nil, r))
	}
	return code.Err()
}

// load gives the shard a new owner, which finds some records.
func (w *world) load(records [][]byte) {
	w.machine = remotestate.New()
	w.records = slices.Clone(records)
	w.lag = keeper.Lag{}
	for offset, data := range records {
		r, err := remotelog.Decode(data)
		w.must(err)
		w.machine.Apply(r)
		w.machine.Commit(w.now(), int64(offset), r, nil)
	}
}

func (w *world) newPass() *keeper.Pass {
	return &keeper.Pass{
		Env: w.env, Metadata: w, Owner: w, Partition: partition, Topic: "table", Config: new(w.config), IndexSegments: 2,
		Node: keeper.Node{ID: int32(w.leader), Tier: w.disks[w.leader]}, Replicas: []int32{0, 1},
		DropsGenerations: w.dropsGenerations, RestoreEpoch: w.restoreEpoch, AcceptsOlder: w.acceptsOlder,
	}
}

func (w *world) pass() error { return w.newPass().Run(w.t.Context(), &w.lag) }

func (w *world) round() (keeper.Wait, error) {
	r := &round{
		store: w.store, now: w.now, spend: func(context.Context, int64) error { return nil }, limits: w.limits, mergeBytes: w.mergeBytes,
		dir: w.dir, counters: &w.counters, logger: w.env.Logger,
		plan: keeper.NewRound(func(_ context.Context, step func(*keeper.Pass, *keeper.Lag) error) error {
			if w.between != nil {
				w.between()
			}
			return step(w.newPass(), &w.lag)
		}),
	}
	return r.run(w.t.Context())
}

// write appends a batch of a producer, which is -1 for none. A key that ends with a minus sign gets a tombstone.
func (w *world) write(producer int64, keys ...string) {
	o := recordbatch.NewOptions()
	if producer >= 0 {
		o.ProducerID = producer
		o.ProducerEpoch = 0
		o.BaseSequence = 0
		o.Transactional = true
		if _, isOpen := w.log.open[producer]; !isOpen {
			w.log.open[producer] = w.log.end
		}
	}
	b := recordbatch.NewBuilder(nil, o)
	for _, key := range keys {
		switch n := len(key); {
		case n == 0:
			b.Append(w.nowMs, nil, []byte("keyless"))
		case key[n-1] == '-':
			b.Append(w.nowMs, []byte(key[:n-1]), nil)
		default:
			b.Append(w.nowMs, []byte(key), w.value)
		}
	}
	batch, err := b.Build()
	w.must(err)
	w.append(batch)
}

// finish ends a producer's transaction.
func (w *world) finish(producer int64, how recordbatch.ControlType) {
	t := segmentindex.AbortedTxn{ProducerID: producer, First: w.log.open[producer], Last: w.log.end}
	delete(w.log.open, producer)
	w.append(recordbatch.MarkerBatch(producer, 0, recordbatch.EndTxnMarker{Type: how}, w.nowMs))
	if how == recordbatch.Abort {
		t.LastStable = w.log.lastStable()
		w.log.aborted = append(w.log.aborted, t)
		for _, d := range w.disks {
			d.active().aborted = append(d.active().aborted, t)
		}
	}
}

func (w *world) abortAll() {
	for _, producer := range slices.Sorted(maps.Keys(w.log.open)) {
		w.finish(producer, recordbatch.Abort)
	}
}

func (w *world) append(batch recordbatch.Header) {
	batch.SetBaseOffset(w.log.end)
	batch.SetLeaderEpoch(w.log.epoch())
	w.log.batches = append(w.log.batches, batch)
	w.log.end = batch.NextOffset()
	for _, d := range w.disks {
		d.active().batches = append(d.active().batches, batch)
		d.active().end = w.log.end
	}
}

func (w *world) elect(leader int) {
	w.leader = leader
	w.remoteEnd = 0
	w.log.beginEpoch(w.log.epoch() + 1)
}

func (w *world) leaderLog() *remotestate.Log {
	return &remotestate.Log{Epochs: w.log.epochs, Start: w.log.start, LocalStart: w.disks[w.leader].start(), End: w.log.end}
}

// retain lets a disk delete up to some segments that are remote.
func (w *world) retain(d *disk, most int) {
	n := 0
	for n < most && n+1 < len(d.segments) && d.segments[n].end <= w.remoteEnd {
		n++
	}
	if n > 0 && remotestate.MayLeaveDisk(w.segments().Compaction(), d.start(), d.segments[n-1].end) {
		d.segments = d.segments[n:]
	}
}

// tier moves all that has been written from the disks into the store.
func (w *world) tier() {
	w.t.Helper()
	for _, d := range w.disks {
		d.roll()
	}
	w.must(w.pass())
	for _, d := range w.disks {
		w.retain(d, math.MaxInt)
	}
	w.must(w.pass())
}

// bucket returns the segments' objects, by key.
func (w *world) bucket() (all []*object) {
	w.t.Helper()
	ctx := w.t.Context()
	var listed []objectstore.Object
	w.must(w.store.ListObjects(ctx, objectstore.Scope{TopicID: partition.TopicID}, func(o objectstore.Object) error {
		listed = append(listed, o)
		return nil
	}))
	for _, o := range listed {
		if o.Segment == nil {
			continue
		}
		if w.objects[o.Key] == nil {
			w.objects[o.Key] = w.decode(o)
		}
		all = append(all, w.objects[o.Key])
	}
	// Keys have random ids.
	slices.SortFunc(all, func(a, b *object) int { return slices.Compare(a.order(), b.order()) })
	return all
}

func (o *object) order() []int64 {
	return []int64{o.base, o.end, int64(len(o.data)), o.stamp.CleanOffset, o.stamp.Reliance.Offset}
}

func (w *world) decode(listed objectstore.Object) *object {
	ctx := w.t.Context()
	m, x, err := w.store.Describe(ctx, listed)
	w.must(err)
	o := &object{piece: piece{base: m.BaseOffset, end: m.EndOffset + 1}, key: listed.Key, epochs: m.LeaderEpochs, stamp: x.Stamp}
	o.data, err = w.store.Objects(objectstore.ForSegments).Get(ctx, listed.Key, 0, listed.SizeBytes)
	if !errors.Is(err, io.EOF) {
		w.must(err)
	}
	for it := recordbatch.Iterate(o.data[:m.SizeBytes]); it.Next(); {
		o.batches = append(o.batches, it.Bytes())
	}
	o.aborted, err = segmentindex.ParseAborted(x.Transaction)
	w.must(err)
	return o
}

func (w *world) remove(o *object) {
	w.must(errors.Join(w.store.DeleteObjects(w.t.Context(), []string{o.key})...))
}

func (w *world) putBack(o *object) {
	w.must(w.store.Objects(objectstore.ForSegments).Put(w.t.Context(), o.key, o.data))
}

// spans returns the remote part of the leader's log.
func (w *world) spans() (spans []remotestate.Span) {
	line := remotestate.LineageOf(w.segments(), w.leaderLog())
	for s, err := range line.Spans(w.log.start, w.env.Indexes.Loader(w.t.Context())) {
		w.must(err)
		spans = append(spans, s)
	}
	return spans
}

func (w *world) objectOf(s remotestate.Span) *object {
	key, err := w.store.ObjectKey(keeper.SegmentMetadata(&s.Entry))
	w.must(err)
	if w.objects[key] == nil {
		w.bucket()
	}
	return w.objects[key]
}

// living returns what readers get from the store.
func (w *world) living() (chain []piece) {
	for _, s := range w.spans() {
		chain = append(chain, w.objectOf(s).within(s.First, s.Last+1))
	}
	return chain
}

// cut is the objects that a recovery point needs, by key.
type cut struct {
	ms   int64
	keys []string
}

// cut takes a recovery point of the remote part, and wants it to give the exact table.
func (w *world) cut() cut {
	w.t.Helper()
	c := cut{ms: w.nowMs}
	var chain []piece
	for _, s := range w.spans() {
		read := w.segments().StandIns(s)
		if len(read) == 0 {
			read = []remotestate.Span{s}
		}
		for _, part := range read {
			c.keys = append(c.keys, w.objectOf(part).key)
			chain = append(chain, w.objectOf(part).within(part.First, part.Last+1))
		}
	}
	w.check("a recovery point", chain)
	return c
}

// checkCuts wants the store to have the objects of the points that are still kept, and returns those.
func (w *world) checkCuts(cuts []cut) []cut {
	w.t.Helper()
	cuts = slices.DeleteFunc(cuts, func(c cut) bool { return w.nowMs-c.ms >= w.keptMs })
	bucket := w.bucket()
	for _, c := range cuts {
		for _, key := range c.keys {
			if !slices.Contains(bucket, w.objects[key]) {
				w.t.Fatalf("the point of %d ms ago needs %v, which is deleted", w.nowMs-c.ms, stored(w.objects[key].piece))
			}
		}
	}
	return cuts
}

// checkErasure wants no disk and no object to have a record of a key up to a deletion that counts as erased.
func (w *world) checkErasure() {
	w.t.Helper()
	beforeMs := w.segments().Compaction().Erasure.Proven.Ms
	deletedAt := map[string]int64{}
	for _, b := range w.log.batches {
		for it := recordbatch.RecordsOf(b); !b.IsTransactional() && it.Next(); {
			if r := it.Record(); r.Value == nil && r.Timestamp < beforeMs {
				deletedAt[string(r.Key)] = r.Offset
			}
		}
	}
	var batches []recordbatch.Header
	for _, o := range w.bucket() {
		batches = append(batches, o.batches...)
	}
	for _, s := range slices.Concat(w.disks[0].segments, w.disks[1].segments) {
		batches = append(batches, s.batches...)
	}
	for _, b := range batches {
		for it := recordbatch.RecordsOf(b); !b.IsControl() && it.Next(); {
			if offset, isDeleted := deletedAt[string(it.Record().Key)]; isDeleted && it.Record().Offset <= offset {
				w.t.Fatalf("%s@%d is still stored, although its deletion at %d counts as erased: %+v",
					it.Record().Key, it.Record().Offset, offset, w.segments().Compaction())
			}
		}
	}
}

// joined returns the log that a chain of objects makes with a disk behind it.
func (w *world) joined(chain []piece, d *disk) (whole piece) {
	add := func(p piece) {
		whole.batches = append(whole.batches, p.batches...)
		whole.aborted = append(whole.aborted, p.aborted...)
	}
	for _, p := range chain {
		add(p.within(p.base, min(p.end, d.start())))
	}
	for _, s := range d.segments {
		add(s.within(max(s.base, d.start()), s.end))
	}
	return whole
}

// wrongTable says how a table differs from that of the whole history; empty if it does not.
func (w *world) wrongTable(got table) string {
	want := newTable()
	want.read(w.log.batches, w.log.aborted, w.log.start, w.log.lastStable())
	maps.DeleteFunc(got.values, func(_ string, offset int64) bool { return offset < w.log.start })
	if !maps.Equal(got.values, want.values) {
		return fmt.Sprintf("got the table %v, want %v", got.values, want.values)
	}
	return ""
}

// check wants a chain to give the exact table with each disk, and to end every transaction that has ended.
func (w *world) check(what string, chain []piece) {
	w.t.Helper()
	for i, d := range w.disks {
		got := newTable()
		whole := w.joined(chain, d)
		got.read(whole.batches, whole.aborted, w.log.start, w.log.lastStable())
		if wrong := w.wrongTable(got); wrong != "" {
			w.t.Fatalf("%s, with disk %d from offset %d on: %s; the state is %+v", what, i, d.start(), wrong, w.segments().Compaction())
		}
		for producer := range got.unended {
			if _, isOpen := w.log.open[producer]; !isOpen {
				w.t.Fatalf("%s, with disk %d: the transaction of producer %d has no marker", what, i, producer)
			}
		}
	}
}

// stored lists the records in some pieces as key@offset, with a minus sign for a tombstone.
func stored(pieces ...piece) (records []string) {
	for _, p := range pieces {
		for _, b := range p.batches {
			for it := recordbatch.RecordsOf(b); it.Next(); {
				switch r := it.Record(); {
				case b.IsControl():
					records = append(records, fmt.Sprintf("marker@%d", r.Offset))
				case r.Value == nil:
					records = append(records, fmt.Sprintf("%s-@%d", r.Key, r.Offset))
				default:
					records = append(records, fmt.Sprintf("%s@%d", r.Key, r.Offset))
				}
			}
		}
	}
	return records
}
