package keeper

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// errCrash is how everything ends that a test stops.
var errCrash = errors.New("the instance has crashed")

// fuse counts steps down and breaks everything off at one of them.
type fuse struct{ left atomic.Int64 }

func (f *fuse) step(string) error {
	if f.left.Add(-1) < 0 {
		return errCrash
	}
	return nil
}

// world is a leader's log, a shard and a store.
type world struct {
	t       *testing.T
	machine *remotestate.Machine
	fuse    fuse
	store   objectstore.Manager
	leader  *fakeLeader
	config  configdef.Topic
	env     *Env
	now     time.Time
	written []string
}

var partition = kafka.TopicIDPartition{TopicID: uuid.UUID{7}, Partition: 3}

func newWorld(t *testing.T) *world {
	w := &world{t: t, machine: remotestate.New(), now: time.UnixMilli(1_000_000)}
	w.fuse.left.Store(1 << 40)
	config, err := stores.Parse(map[string]string{"dir.path": filepath.Join(storetest.Dir(t), "store")}, "", "cluster")
	if err != nil {
		t.Fatal(err)
	}
	store, err := stores.Open(t.Context(), "dir", config, segmentstore.Deps{
		Logger: slog.New(slog.DiscardHandler), Step: w.fuse.step,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	w.store = store
	w.leader = &fakeLeader{world: w, epoch: 4, epochs: []*storagev1.EpochStart{{Epoch: 2}, {Epoch: 4, StartOffset: 25}}}
	w.config = configdef.Topic{CleanupDelete: true, RemoteStorageEnable: true, RetentionMs: -1, RetentionBytes: -1}
	w.env = &Env{
		Pace: new(Pace), Metrics: new(telemetry.Vec[string, Counters]),
		Store: store, BrokerID: 1, Copying: ratelimit.NewLimiter(ratelimit.Unlimited, 10*time.Second), Forget: func(...*objectstore.SegmentMetadata) {}, MaxCustom: 128,
		Now: func() time.Time { return w.now }, NewID: uuid.Random, Logger: slog.New(slog.DiscardHandler),
	}
	return w
}

// soleOwner is the Owner of a store that no other cluster uses.
type soleOwner struct{}

func (soleOwner) ClaimState(context.Context) (remotestate.ClaimState, error) {
	return remotestate.Claimed, nil
}
func (soleOwner) MayDelete(context.Context, ...string) error { return nil }

// View implements Metadata.
func (w *world) View(_ context.Context, p kafka.TopicIDPartition) (*remotestate.View, error) {
	var view *remotestate.View
	var e statemachine.Effects[remotelog.Record, remotestate.Reply]
	w.machine.Decide(w.now, 1, remotestate.Get{Partition: p}, &e)
	e.Answers(func(_ statemachine.Ticket, r remotestate.Reply, _ errcode.Code, _ bool) {
		view, _ = r.(*remotestate.View)
	})
	return view, nil
}

// Write implements Metadata. A crash comes before the record is written, or after, so that the acknowledgement is lost.
func (w *world) Write(_ context.Context, r remotelog.Record) error {
	if err := w.fuse.step("before a record"); err != nil {
		return err
	}
	var code errcode.Code
	var e statemachine.Effects[remotelog.Record, remotestate.Reply]
	w.machine.Decide(w.now, 1, remotestate.Write{Record: r}, &e)
	e.Answers(func(_ statemachine.Ticket, _ remotestate.Reply, c errcode.Code, _ bool) { code = c })
	for _, r := range e.Records() {
		w.machine.Apply(r)
		w.machine.Commit(w.now, 0, r, nil)
		w.written = append(w.written, nameOf(r))
	}
	return errors.Join(code.Err(), w.fuse.step("after a record"))
}

func nameOf(r remotelog.Record) string {
	switch r := r.(type) {
	case *remotelog.Segment:
		return fmt.Sprintf("%s %d-%d", r.State, r.StartOffset, r.EndOffset)
	case *remotelog.SegmentUpdate:
		return r.State.String()
	case *remotelog.PartitionDelete:
		return r.State.String()
	}
	return ""
}

func (w *world) pass() *Pass {
	config := w.config
	return &Pass{Env: w.env, Metadata: w, Owner: soleOwner{}, Partition: partition, Topic: "topic", Config: &config, Shard: 5, ShardEpoch: 6, Node: Node{Tier: w.leader}}
}

func (w *world) run() error {
	var lag Lag
	return w.pass().Run(w.t.Context(), &lag)
}

// mustRun runs passes until there is nothing left to do.
func (w *world) mustRun() {
	w.t.Helper()
	for range 3 {
		if err := w.run(); err != nil {
			w.t.Fatal(err)
		}
	}
}

// checkBucket wants the store to have exactly the segments that the metadata says are finished.
func (w *world) checkBucket() []string {
	w.t.Helper()
	var want, offsets []string
	if view, _ := w.View(w.t.Context(), partition); view != nil {
		for entry := range view.Segments.All() {
			e := &entry
			if e.State != remotelog.CopyFinished {
				w.t.Fatalf("segment %d-%d is %s", e.StartOffset, e.EndOffset, e.State)
			}
			key, err := w.store.ObjectKey(SegmentMetadata(e))
			if err != nil {
				w.t.Fatal(err)
			}
			want = append(want, key)
			offsets = append(offsets, fmt.Sprintf("%d-%d", e.StartOffset, e.EndOffset))
		}
	}
	var got []string
	err := w.store.ListObjects(w.t.Context(), objectstore.Scope{Partition: objectstore.AllPartitions}, func(o objectstore.Object) error {
		got = append(got, o.Key)
		return nil
	})
	slices.Sort(got)
	slices.Sort(want)
	if err != nil || !slices.Equal(got, want) {
		w.t.Fatalf("the store has %v, the metadata %v (%v)", got, want, err)
	}
	return offsets
}

// fakeLeader has segments of ten records each.
type fakeLeader struct {
	storage.Tier
	world               *world
	epoch               int32
	epochs              []*storagev1.EpochStart
	start, local, end   int64
	stable              int64
	remoteEnd           int64
	refuse, damage      bool
	describes, segments int
	// compactedTail is how many offsets at the end of each segment have no record.
	compactedTail int64
}

func (l *fakeLeader) grow(to int64) {
	l.end = to
	l.stable = to
}

// bytesOf is the segment that begins at an offset.
func (l *fakeLeader) bytesOf(base int64) []byte {
	var out []byte
	for at := base; at < min(base+10-l.compactedTail, l.end); at++ {
		o := recordbatch.NewOptions()
		o.BaseOffset = at
		o.LeaderEpoch = 2
		if at >= 25 {
			o.LeaderEpoch = 4
		}
		b := recordbatch.NewBuilder(nil, o)
		b.Append(1000+at, nil, fmt.Appendf(nil, "record %d", at))
		data, _ := b.Build() // only codecs fail, and there is none
		out = append(out, data...)
	}
	return out
}

func (l *fakeLeader) DescribeTier(_ context.Context, req *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	l.describes++
	d := &storagev1.TierDescription{
		LeaderEpoch: l.epoch, LogStartOffset: l.start, LocalLogStartOffset: l.local, LastStableOffset: l.stable, HighWatermark: l.end, LogEndOffset: l.end,
		RemoteEndOffset: l.remoteEnd, Epochs: l.epochs,
	}
	if l.refuse {
		d.ErrorCode = int32(errcode.NotLeaderOrFollower)
	}
	for base := l.local - l.local%10; base < l.end; base += 10 {
		if end := min(base+10, l.end); end > req.GetPartitions()[0].GetFromOffset() || end == l.end {
			d.Segments = append(d.Segments, &storagev1.LocalSegment{BaseOffset: base, EndOffset: end, SizeBytes: int64(len(l.bytesOf(base))), MaxTimestampMs: 1000 + end - 1})
		}
	}
	return &storagev1.DescribeTierResponse{Partitions: []*storagev1.TierDescription{d}}, nil
}

func (l *fakeLeader) UpdateTier(_ context.Context, req *storagev1.UpdateTierRequest) (*storagev1.UpdateTierResponse, error) {
	q := req.GetPartitions()[0]
	r := &storagev1.UpdateTierPartitionResult{}
	if q.GetLeaderEpoch() != l.epoch || q.GetShard() != 5 || q.GetShardEpoch() != 6 {
		r.ErrorCode = int32(errcode.FencedLeaderEpoch)
	} else {
		l.remoteEnd = q.GetRemoteEndOffset()
		l.start = max(l.start, q.GetLogStartOffset())
		l.local = max(l.local, l.start)
		if len(l.epochs) > 0 {
			l.epochs[0].StartOffset = max(l.epochs[0].GetStartOffset(), l.start)
		}
	}
	r.LogStartOffset = l.start
	if err := l.world.fuse.step("the leader was told"); err != nil {
		return nil, err
	}
	return &storagev1.UpdateTierResponse{Partitions: []*storagev1.UpdateTierPartitionResult{r}}, nil
}

func (l *fakeLeader) DescribeSegment(_ context.Context, req *storagev1.DescribeSegmentRequest) (*storagev1.DescribeSegmentResponse, error) {
	l.segments++
	base := req.GetBaseOffset()
	data := l.bytesOf(base)
	d := &storagev1.DescribeSegmentResponse{
		EndOffset: base + 10, SizeBytes: int64(len(data)), MaxTimestampMs: 1000 + base + 9, Crc32C: crc32.Checksum(data, castagnoli),
		OffsetIndex: make([]byte, 8), TimeIndex: make([]byte, 12), ProducerSnapshot: []byte("producers"),
		Epochs: []*storagev1.EpochStart{{Epoch: 2, StartOffset: base}},
	}
	switch {
	case base >= 25:
		d.Epochs[0].Epoch = 4
	case base+10 > 25:
		d.Epochs = append(d.Epochs, &storagev1.EpochStart{Epoch: 4, StartOffset: 25})
	}
	return d, nil
}

func (l *fakeLeader) ReadSegment(_ context.Context, req *storagev1.ReadSegmentRequest) (*storagev1.ReadSegmentResponse, error) {
	if req.GetLeaderEpoch() != l.epoch {
		return nil, errcode.FencedLeaderEpoch.Err()
	}
	data := l.bytesOf(req.GetBaseOffset())[req.GetPosition() : req.GetPosition()+int64(req.GetLength())]
	crc := crc32.Checksum(data, castagnoli)
	if l.damage {
		data[len(data)/2]++
	}
	return &storagev1.ReadSegmentResponse{Data: data, Crc32C: crc}, nil
}

func TestPass(t *testing.T) {
	w := newWorld(t)
	w.leader.grow(47)
	w.leader.stable = 38
	w.mustRun()
	if got := fmt.Sprint(w.checkBucket()); got != "[0-9 10-19 20-29]" || w.leader.remoteEnd != 30 {
		t.Fatalf("got %v, %v, want [0-9 10-19 20-29] and remote end 30", got, w.leader.remoteEnd)
	}
	want := []string{
		"COPY_SEGMENT_STARTED 0-9", "COPY_SEGMENT_FINISHED", "COPY_SEGMENT_STARTED 10-19", "COPY_SEGMENT_FINISHED", "COPY_SEGMENT_STARTED 20-29",
		"COPY_SEGMENT_FINISHED",
	}
	if !slices.Equal(w.written, want) {
		t.Fatalf("got %v, want %v", w.written, want)
	}
	// Time has run out for the first two, which another 60 s of reading are granted.
	w.config.RetentionMs = w.now.UnixMilli() - 1000 - 20
	w.config.FileDeleteDelayMs = 60_000
	w.written = nil
	w.mustRun()
	if w.leader.start != 20 || len(w.written) != 2 {
		t.Fatalf("got %v, %v, want log start 20 and 2 records", w.leader.start, w.written)
	}
	w.now = w.now.Add(time.Minute)
	w.config.RetentionMs = -1
	w.mustRun()
	if got := fmt.Sprint(w.checkBucket()); got != "[20-29]" {
		t.Fatalf("got %v, want [20-29]", got)
	}
	// After everything remote has expired, copying continues.
	w.leader.grow(70)
	w.config.FileDeleteDelayMs = 0
	w.config.RetentionMs = w.now.UnixMilli() - 1000 - 60
	w.mustRun()
	if w.leader.start != 60 || w.leader.remoteEnd != 60 {
		t.Fatalf("log start = %d and remote end = %d, want 60 for both", w.leader.start, w.leader.remoteEnd) // what was tiered last is still known
	}
	w.leader.grow(100)
	w.mustRun()
	if got := fmt.Sprint(w.checkBucket()); got != "[60-69 70-79 80-89]" || w.leader.remoteEnd != 90 {
		t.Fatalf("got %v, %v, want [60-69 70-79 80-89] and remote end 90", got, w.leader.remoteEnd)
	}
}

func TestTenantShortOfRoomDoesNotWaitForDeletions(t *testing.T) {
	w := newWorld(t)
	w.leader.grow(37)
	w.mustRun()
	w.config.RetentionMs = w.now.UnixMilli() - 1000 - 20
	w.config.FileDeleteDelayMs = 1 << 40
	w.mustRun()
	w.env.ShortOfRoom = func(string) bool { return true }
	w.mustRun()
	if got := fmt.Sprint(w.checkBucket()); got != "[20-29]" {
		t.Errorf("got %v, want [20-29]", got)
	}
}

// TestCrashes breaks passes off at every step, and lets the next owner go on: in the end the store has exactly what the
// metadata says, and that is what an undisturbed owner has.
func TestCrashes(t *testing.T) {
	steps := int64(0)
	for at := int64(0); at <= steps; at++ {
		w := newWorld(t)
		w.leader.grow(47)
		w.fuse.left.Store(at)
		if at == 0 {
			w.fuse.left.Store(1 << 40)
		}
		life := func() error {
			if err := w.run(); err != nil {
				return err
			}
			w.config.RetentionMs = w.now.UnixMilli() - 1000 - 15
			if err := w.run(); err != nil {
				return err
			}
			if err := w.run(); err != nil {
				return err
			}
			w.config.RetentionMs = -1
			return nil
		}
		if err := life(); err != nil && !errors.Is(err, errCrash) && !errors.Is(err, ErrLeader) {
			t.Fatalf("step %d: %v", at, err)
		}
		if at == 0 {
			steps = 1<<40 - w.fuse.left.Load() // as many as there are to break off at
		}
		w.fuse.left.Store(1 << 40)
		if err := life(); err != nil {
			t.Fatalf("after a crash at step %d: %v", at, err)
		}
		w.mustRun()
		if got := fmt.Sprint(w.checkBucket()); got != "[10-19 20-29 30-39]" || w.leader.remoteEnd != 40 || w.leader.start != 10 {
			t.Fatalf("after a crash at step %d: %s, remote end %d, start %d", at, got, w.leader.remoteEnd, w.leader.start)
		}
	}
	if steps < 15 {
		t.Fatalf("only %d steps", steps)
	}
}

// TestCopyOfADeadOwner takes over a partition whose owner died while it copied: the segment is copied again at once, and what the
// dead one has left goes after file.delete.delay.ms, since it may still have been in transit.
func TestCopyOfADeadOwner(t *testing.T) {
	w := newWorld(t)
	w.leader.grow(15)
	w.config.FileDeleteDelayMs = 60_000
	left := w.env.NewID()
	w.env.NewID = func() uuid.UUID { return left }
	w.fuse.left.Store(3) // the announcement is there, and so is the object
	if err := w.run(); err == nil {
		t.Fatal("it was not killed")
	}
	w.fuse.left.Store(1 << 40)
	w.env.NewID = uuid.Random
	state := func() string {
		view, _ := w.View(t.Context(), partition)
		var out []string
		for e := range view.Segments.All() {
			out = append(out, fmt.Sprintf("%d-%d %s %t", e.StartOffset, e.EndOffset, e.State, e.ID == left))
		}
		slices.Sort(out)
		return strings.Join(out, ", ")
	}
	if got := state(); got != "0-9 COPY_SEGMENT_STARTED true" {
		t.Fatalf("got %v, want 0-9 COPY_SEGMENT_STARTED true", got)
	}
	w.mustRun()
	if got := state(); got != "0-9 COPY_SEGMENT_FINISHED false, 0-9 DELETE_SEGMENT_STARTED true" || w.leader.remoteEnd != 10 {
		t.Fatalf("got %v, %v, want one finished copy, one being deleted, and remote end 10", got, w.leader.remoteEnd)
	}
	w.now = w.now.Add(time.Minute)
	w.mustRun()
	if got := fmt.Sprint(w.checkBucket()); got != "[0-9]" {
		t.Fatalf("got %v, want [0-9]", got)
	}
}

// TestRemoval deletes a partition, interrupted at every step.
func TestRemoval(t *testing.T) {
	steps := int64(1)
	for at := int64(0); at <= steps; at++ {
		w := newWorld(t)
		w.leader.grow(47)
		w.mustRun()
		if at > 0 {
			w.fuse.left.Store(at - 1)
		}
		before := w.fuse.left.Load()
		err := w.pass().Remove(t.Context(), &Lag{}, "a test")
		if at == 0 {
			steps = before - w.fuse.left.Load()
		}
		if err != nil && !errors.Is(err, errCrash) {
			t.Fatal(err)
		}
		w.fuse.left.Store(1 << 40)
		if err := w.pass().Remove(t.Context(), &Lag{}, "a test"); err != nil {
			t.Fatalf("after a crash at step %d: %v", at, err)
		}
		if left := w.checkBucket(); len(left) > 0 {
			t.Fatalf("after a crash at step %d: %v is left", at, left)
		}
		if view, _ := w.View(t.Context(), partition); view != nil {
			t.Fatalf("after a crash at step %d: %+v", at, view)
		}
	}
}

func TestRefusals(t *testing.T) {
	w := newWorld(t)
	w.leader.grow(47)
	w.leader.refuse = true
	if err := w.run(); !errors.Is(err, ErrLeader) {
		t.Fatalf("got %v, want %v", err, ErrLeader)
	}
	// What is damaged on the way is not kept.
	w.leader.refuse = false
	w.leader.damage = true
	if err := w.run(); err == nil {
		t.Fatal("damaged bytes were copied")
	}
	w.leader.damage = false
	w.mustRun()
	if got := w.checkBucket(); len(got) != 4 {
		t.Fatalf("got %v, want 4 segments", got)
	}
	// A new leader counts from the next pass on.
	w.leader.epoch = 5
	w.leader.epochs = append(w.leader.epochs, &storagev1.EpochStart{Epoch: 5, StartOffset: 47})
	w.mustRun()
	// One whose history is another one's from within a segment on shares what comes before.
	w.leader.epochs = []*storagev1.EpochStart{{Epoch: 2}, {Epoch: 6, StartOffset: 33}}
	w.leader.epoch = 6
	view, _ := w.View(t.Context(), partition)
	line := remotestate.LineageOf(view.Segments, &remotestate.Log{Epochs: storage.Epochs(w.leader.epochs), End: 47})
	if line.End != 25 {
		t.Fatalf("got %v, want 25", line.End)
	}
	// Custom metadata that is too large is refused, and nothing stays behind.
	w = newWorld(t)
	w.leader.grow(15)
	w.env.MaxCustom = 3
	if err := w.run(); err == nil {
		t.Fatal("too large metadata was taken")
	}
	if got := w.checkBucket(); len(got) != 0 {
		t.Fatalf("got %v, want no segments", got)
	}
	// Copying may be switched off, while retention continues.
	w = newWorld(t)
	w.leader.grow(47)
	w.config.RemoteLogCopyDisable = true
	w.mustRun()
	if len(w.written) > 0 {
		t.Fatalf("got %v, want no records", w.written)
	}
}

// TestPassEndsWhenItIsOutdated: however many segments wait, copying ends with the one in progress when it is switched off.
func TestPassEndsWhenItIsOutdated(t *testing.T) {
	w := newWorld(t)
	w.leader.grow(100)
	p := w.pass()
	p.Outdated = func() bool { return len(w.written) >= 4 }
	var lag Lag
	if err := p.Run(t.Context(), &lag); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(w.checkBucket()); got != "[0-9 10-19]" || w.leader.remoteEnd != 20 {
		t.Fatalf("got %v, %v, want [0-9 10-19] and remote end 20", got, w.leader.remoteEnd)
	}
}

func TestCandidates(t *testing.T) {
	var segments []Local
	for i := range int64(5) {
		segments = append(segments, Local{BaseOffset: 10 * i, EndOffset: 10*i + 10, SizeBytes: 100, MaxTimestampMs: 1000 * i})
	}
	for name, tt := range map[string]struct {
		from, stable    int64
		lagMs, lagBytes int64
		first, n        int
	}{
		"all closed ones":                  {0, 100, 0, -1, 0, 4},
		"below the last stable":            {0, 39, 0, -1, 0, 3},
		"not those that are remote":        {20, 100, 0, -1, 2, 2},
		"one that is partly remote":        {15, 100, 0, -1, 1, 3},
		"young ones wait":                  {0, 100, 3000, -1, 0, 2},
		"a little behind waits":            {0, 100, -1, 250, 0, 2},
		"either is enough":                 {0, 100, 3000, 150, 0, 3},
		"zero bytes waits for none":        {0, 100, 1 << 40, 0, 0, 4},
		"neither reached":                  {0, 100, 1 << 40, 1 << 40, 0, 0},
		"up to the last stable":            {0, 40, 0, -1, 0, 4},
		"just far enough behind":           {0, 100, -1, 200, 0, 3},
		"what is remote is behind nothing": {10, 100, -1, 300, 1, 1},
		"no time lets none go":             {0, 100, 0, 1 << 40, 0, 4},
	} {
		config := &configdef.Topic{RetentionMs: -1, RetentionBytes: -1, LocalRetentionMs: -2, LocalRetentionBytes: -2, RemoteCopyLagMs: tt.lagMs, RemoteCopyLagBytes: tt.lagBytes}
		got := Candidates(segments, tt.from, tt.stable, config, 4000)
		if len(got) != tt.n || tt.n > 0 && got[0] != segments[tt.first] {
			t.Errorf("%s: got %v, want %v segments from index %v", name, got, tt.n, tt.first)
		}
	}
}

// TestRecordsFromTheFuture do not hold their segment back for as long as it takes until then.
func TestRecordsFromTheFuture(t *testing.T) {
	segments := []Local{{EndOffset: 10, SizeBytes: 100, MaxTimestampMs: 9000}, {BaseOffset: 10, EndOffset: 20, MaxTimestampMs: 9000}}
	for now, n := range map[int64]int{8999: 1, 9000: 0, 9001: 0, 9999: 0, 10_000: 1} {
		if got := Candidates(segments, 0, 100, &configdef.Topic{RemoteCopyLagMs: 1000, RemoteCopyLagBytes: 1 << 40}, now); len(got) != n {
			t.Errorf("candidates at %d = %v, want %d of them", now, got, n)
		}
	}
}

// TestCopyLagOfTheLocalRetention has segments wait as long as they may stay on the storage nodes, where remote.copy.lag.* is -1.
func TestCopyLagOfTheLocalRetention(t *testing.T) {
	var segments []Local
	for i := range int64(5) {
		segments = append(segments, Local{BaseOffset: 10 * i, EndOffset: 10*i + 10, SizeBytes: 100, MaxTimestampMs: 1000 * i})
	}
	for name, tt := range map[string]struct {
		config configdef.Topic
		n      int
	}{
		"the local time":         {configdef.Topic{LocalRetentionMs: 3000, RetentionMs: 9000, LocalRetentionBytes: -2, RetentionBytes: -1}, 2},
		"the time of the log":    {configdef.Topic{LocalRetentionMs: -2, RetentionMs: 2000, LocalRetentionBytes: -2, RetentionBytes: -1}, 3},
		"the local size":         {configdef.Topic{LocalRetentionMs: -2, RetentionMs: -1, LocalRetentionBytes: 250, RetentionBytes: 999}, 2},
		"the size of the log":    {configdef.Topic{LocalRetentionMs: -2, RetentionMs: -1, LocalRetentionBytes: -2, RetentionBytes: 150}, 3},
		"the sooner of both":     {configdef.Topic{LocalRetentionMs: 3000, RetentionMs: 9000, LocalRetentionBytes: 150, RetentionBytes: 999}, 3},
		"no local stay":          {configdef.Topic{LocalRetentionMs: 0, RetentionMs: 9000, LocalRetentionBytes: -2, RetentionBytes: -1}, 4},
		"no limit is never over": {configdef.Topic{LocalRetentionMs: -2, RetentionMs: -1, LocalRetentionBytes: -2, RetentionBytes: -1}, 0},
	} {
		tt.config.RemoteCopyLagMs = -1
		tt.config.RemoteCopyLagBytes = -1
		if got := Candidates(segments, 0, 100, &tt.config, 4000); len(got) != tt.n {
			t.Errorf("%s: got %v, want %v segments", name, got, tt.n)
		}
	}
}
