package tiering

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/cluster/statemachine/shards"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/checks/fsck"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// memoryLog is a shard's log that begins empty. What is appended is durable at once.
type memoryLog struct{ batches []byte }

func (*memoryLog) Load(context.Context, func(recordbatch.Header, *recordbatch.Record) error) (int64, error) {
	return 0, nil
}

func (l *memoryLog) Append(_ context.Context, batches [][]byte, end int64, done func(int64, error)) {
	l.batches = append(l.batches, slices.Concat(batches...)...)
	done(end, nil)
}

// fakeNode leads all partitions. Its log has segments of ten records, each a batch of its own.
type fakeNode struct {
	storage.Node
	mu                sync.Mutex
	epoch             int32
	epochs            []*storagev1.EpochStart
	start, local, end int64
	remoteEnd         int64
	err               error
	describes         int
	// follows makes it refuse the calls that are only for a leader.
	follows bool
	// written are the epochs that the batches have; nil for epoch 0. Compaction has removed the offsets from hole[0] to below hole[1].
	written []*storagev1.EpochStart
	hole    [2]int64
	// txnIndexes are the transaction indexes, by base offset.
	txnIndexes map[int64][]byte
	// held, if set, is what descriptions wait for.
	held chan struct{}
}

func (n *fakeNode) set(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *fakeNode) admit(anyReplica bool) error {
	if n.follows && !anyReplica {
		return errcode.NotLeaderOrFollower.Err()
	}
	return nil
}

func epochOf(epochs []*storagev1.EpochStart, offset int64) int32 {
	return remotestate.EpochAt(storage.Epochs(epochs), offset)
}

// offsets returns those of a range that have a record.
func (n *fakeNode) offsets(from, end int64) (offsets []int64) {
	for at := from; at < end; at++ {
		if at < n.hole[0] || at >= n.hole[1] {
			offsets = append(offsets, at)
		}
	}
	return offsets
}

// batchEpochs returns the epochs that the batches of a range show.
func (n *fakeNode) batchEpochs(from, end int64) (epochs []*storagev1.EpochStart) {
	for _, at := range n.offsets(from, end) {
		if epoch := max(0, epochOf(n.written, at)); epoch > epochOf(epochs, at) {
			epochs = append(epochs, &storagev1.EpochStart{Epoch: epoch, StartOffset: at})
		}
	}
	return epochs
}

func (n *fakeNode) data(base int64) []byte {
	var out []byte
	for _, at := range n.offsets(base, base+10) {
		o := recordbatch.NewOptions()
		o.BaseOffset = at
		b := recordbatch.NewBuilder(nil, o)
		b.Append(1000+at, nil, fmt.Appendf(nil, "record %d", at))
		batch, _ := b.Build() // only codecs fail, and there is none
		out = append(out, batch...)
	}
	return out
}

func (n *fakeNode) DescribeTier(ctx context.Context, req *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	n.mu.Lock()
	held := n.held
	n.mu.Unlock()
	if held != nil {
		select {
		case <-held:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.describes++
	if n.err != nil {
		return nil, n.err
	}
	q := req.GetPartitions()[0]
	if err := n.admit(q.GetAnyReplica()); err != nil {
		return nil, err
	}
	d := &storagev1.TierDescription{
		LeaderEpoch: n.epoch, LogStartOffset: n.start, LocalLogStartOffset: n.local, LastStableOffset: n.end, HighWatermark: n.end, LogEndOffset: n.end,
		RemoteEndOffset: n.remoteEnd, Epochs: n.epochs,
	}
	for base := n.local - n.local%10; base <= n.end; base += 10 {
		if end := min(base+10, n.end); end > q.GetFromOffset() || end == n.end {
			d.Segments = append(d.Segments, &storagev1.LocalSegment{BaseOffset: base, EndOffset: end, SizeBytes: int64(len(n.data(base))), MaxTimestampMs: 1000 + end - 1})
		}
	}
	return &storagev1.DescribeTierResponse{Partitions: []*storagev1.TierDescription{d}}, nil
}

func (n *fakeNode) UpdateTier(_ context.Context, req *storagev1.UpdateTierRequest) (*storagev1.UpdateTierResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	q := req.GetPartitions()[0]
	n.remoteEnd = q.GetRemoteEndOffset()
	n.start = max(n.start, q.GetLogStartOffset())
	return &storagev1.UpdateTierResponse{Partitions: []*storagev1.UpdateTierPartitionResult{{LogStartOffset: n.start}}}, nil
}

func (n *fakeNode) DescribeSegment(_ context.Context, req *storagev1.DescribeSegmentRequest) (*storagev1.DescribeSegmentResponse, error) {
	if err := n.admit(req.GetAnyReplica()); err != nil {
		return nil, err
	}
	base := req.GetBaseOffset()
	data := n.data(req.GetBaseOffset())
	epochs := n.batchEpochs(base, base+10)
	if len(epochs) > 0 {
		epochs[0].StartOffset = base
	}
	return &storagev1.DescribeSegmentResponse{
		EndOffset: base + 10, SizeBytes: int64(len(data)), MaxTimestampMs: 1000 + base + 9, Crc32C: crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)),
		Epochs: epochs, TransactionIndex: n.txnIndexes[base],
	}, nil
}

func (n *fakeNode) ReadSegment(_ context.Context, req *storagev1.ReadSegmentRequest) (*storagev1.ReadSegmentResponse, error) {
	if err := n.admit(req.GetAnyReplica()); err != nil {
		return nil, err
	}
	data := n.data(req.GetBaseOffset())[req.GetPosition() : req.GetPosition()+int64(req.GetLength())]
	return &storagev1.ReadSegmentResponse{Data: data, Crc32C: crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))}, nil
}

// world is an instance without its loops, the metadata that it follows, and a node that leads everything.
type world struct {
	// imageMu is for the passes, of which the first records the store's marker.
	imageMu sync.Mutex

	t      *testing.T
	s      *Server
	node   *fakeNode
	image  *metadata.Image
	passes sync.WaitGroup
	// shardLogs has a *memoryLog for each shard's number.
	shardLogs sync.Map
	// A test may replace the storage nodes, and the controller that records markers.
	nodes  func(id int32) (storage.Node, error)
	record func(context.Context, clustersettings.StoreMarker) error
	// notReady is what the follower of the metadata says.
	notReady error
}

func (w *world) Image() *metadata.Image {
	w.imageMu.Lock()
	defer w.imageMu.Unlock()
	return w.image
}

func (w *world) Ready() error                             { return w.notReady }
func (w *world) Await(ctx context.Context, _ int64) error { <-ctx.Done(); return ctx.Err() }
func (w *world) Subscribe(metadata.Publisher)             {}

var (
	tieredID = uuid.UUID{7}
	tiered   = kafka.TopicIDPartition{TopicID: tieredID}
)

// run plays a test with an instance that has both shards, and the topic "tiered" of three partitions. Properties are pairs.
func run(t *testing.T, play func(w *world), properties ...string) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, properties...)
		defer w.stop()
		play(w)
	})
}

func newWorld(t *testing.T, properties ...string) *world {
	w := &world{t: t, image: metadata.Empty("c"), node: &fakeNode{epochs: []*storagev1.EpochStart{{}}}}
	config := Config{NodeID: 1, ClusterID: "c", Properties: map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "dir", "log.segment.delete.delay.ms": "0", "log.retention.ms": "-1",
		"rsm.config.dir.path": filepath.Join(storetest.Dir(t), "store"),
	}}
	for i := 0; i < len(properties); i += 2 {
		config.Properties[properties[i]] = properties[i+1]
	}
	clock := clustertime.NewClock()
	clock.Take(clustertime.Answer{Time: time.Now(), Confirmed: true})
	w.nodes = func(int32) (storage.Node, error) { return w.node, nil }
	w.record = w.recordMarker
	w.s = wire(config, Deps{
		Metadata: w, Clock: clock, Logger: slog.New(slog.DiscardHandler),
		Nodes:  func(id int32) (storage.Node, error) { return w.nodes(id) },
		LoadIn: func(context.Context, string, storage.RelayObject) error { return nil },
	}, standIns{
		openLog:      w.openLog,
		recordMarker: func(ctx context.Context, m clustersettings.StoreMarker) error { return w.record(ctx, m) },
	})
	must(t, w.s.open(t.Context()))
	w.register(1)
	w.topic(internaltopic.RemoteLogMetadata, uuid.UUID{1}, 2)
	w.push(&metarecord.ShardRecord{Kind: int8(metadata.RemoteLogShard), Shard: 0, Owner: 1, Epoch: 5},
		&metarecord.ShardRecord{Kind: int8(metadata.RemoteLogShard), Shard: 1, Owner: 1, Epoch: 5})
	w.topic("tiered", tieredID, 3)
	w.configure("remote.storage.enable", "true")
	return w
}

func (w *world) openLog(spec shards.Spec) statemachine.Log {
	l := new(memoryLog)
	w.shardLogs.Store(spec.Number, l)
	return l
}

// swapStore puts another store in the place of the open one. Consumers' reads stay with that.
func (w *world) swapStore(manager objectstore.Manager) {
	store := *w.s.store.Current()
	store.Manager = manager
	w.s.store.Hold(&store)
}

// rewire creates the scheduler anew, and fsck, which uses it.
func (w *world) rewire(change func(*passes.Deps)) {
	deps := w.s.depsOfPasses()
	change(&deps)
	w.s.passes = passes.New(deps)
	w.s.fsck = fsck.New(w.s.depsOfFsck())
}

func (w *world) stop() {
	w.s.shards.Drain(w.t.Context())
	w.passes.Wait()
	if err := w.s.closeStore(); err != nil {
		w.t.Error(err)
	}
}

func (w *world) push(records ...metarecord.Record) {
	w.t.Helper()
	w.apply(records...)
	synctest.Wait()
}

func (w *world) apply(records ...metarecord.Record) {
	w.t.Helper()
	d, err := w.image.Apply(w.image.Offset()+int64(len(records)), 1, records...)
	if err != nil {
		w.t.Fatal(err)
	}
	w.imageMu.Lock()
	w.image = d.Image()
	w.imageMu.Unlock()
	w.s.publish(w.t.Context(), d, d.Image())
}

func (w *world) topic(name string, id uuid.UUID, partitions int32) {
	w.t.Helper()
	records := []metarecord.Record{&metarecord.TopicRecord{Name: name, TopicID: id}}
	for p := range partitions {
		records = append(records, &metarecord.PartitionRecord{TopicID: id, PartitionID: p, Replicas: []int32{9}, ISR: []int32{9}, Leader: 9})
	}
	w.push(records...)
}

func (w *world) configure(name, value string) {
	w.t.Helper()
	w.push(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: "tiered", Name: name, Value: &value})
}

// look starts what is due and waits until it is done, or held.
func (w *world) look() {
	w.s.passes.StartDue(w.t.Context(), &w.passes)
	synctest.Wait()
}

// round lets all passes become due, and manages each once.
func (w *world) round() {
	time.Sleep(w.s.settings.Interval)
	for range 3 {
		w.look()
	}
}

// view is what is known of a partition; nil for nothing.
func (w *world) view(p kafka.TopicIDPartition) *remotestate.View {
	w.t.Helper()
	o, err := w.s.shards.Of(p)
	if err != nil {
		w.t.Fatal(err)
	}
	v, err := o.View(w.t.Context(), p)
	if err != nil {
		w.t.Fatal(err)
	}
	return v
}

// remote are the segments of a partition, by where they begin and how far their life has come.
func (w *world) remote(p kafka.TopicIDPartition) string {
	w.t.Helper()
	var out []string
	if v := w.view(p); v != nil {
		for e := range v.Segments.All() {
			out = append(out, fmt.Sprintf("%d %s", e.StartOffset, e.State))
		}
	}
	return fmt.Sprint(out)
}

// objects is how many objects the store has.
func (w *world) objects() (n int) {
	w.t.Helper()
	inventory := w.s.store.Manager()
	if err := inventory.ListObjects(w.t.Context(), objectstore.Scope{Partition: objectstore.AllPartitions}, func(objectstore.Object) error { n++; return nil }); err != nil {
		w.t.Fatal(err)
	}
	return n
}

func (w *world) write(r remotelog.Record) {
	w.t.Helper()
	o, err := w.s.shards.Of(r.Of())
	if err == nil {
		err = o.Write(w.t.Context(), r)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) task(p kafka.TopicIDPartition) passes.Progress {
	w.t.Helper()
	progress := w.s.passes.Of(p)
	if progress.Topic == "" {
		w.t.Fatalf("there is no task for %v", p)
	}
	return progress
}

// runPasses runs the scheduler's loop until stop is called.
func (w *world) runPasses() (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	w.passes.Go(func() { w.s.passes.Run(ctx) })
	synctest.Wait()
	return cancel
}

const twoSegments = "[0 COPY_SEGMENT_FINISHED 10 COPY_SEGMENT_FINISHED]"

// TestWhatAPassDoes depends on the topic and its configs, and on a deletion that has begun.
func TestWhatAPassDoes(t *testing.T) {
	for name, tt := range map[string]struct {
		do      func(w *world)
		want    string
		objects int
	}{
		"nothing new":       {func(w *world) {}, twoSegments, 6},
		"the topic is gone": {func(w *world) { w.push(&metarecord.RemoveTopicRecord{TopicID: tieredID}) }, "[]", 0},
		"recreated": {func(w *world) {
			w.push(&metarecord.RemoveTopicRecord{TopicID: tieredID})
			w.topic("tiered", uuid.UUID{8}, 1)
		}, "[]", 0},
		"not tiered any more": {func(w *world) { w.configure("remote.storage.enable", "false") }, twoSegments, 6},
		"not tiered any more, and deleted": {func(w *world) {
			w.configure("remote.log.delete.on.disable", "true")
			w.configure("remote.storage.enable", "false")
		}, "[]", 0},
		"not tiered any more, while a replica fetches what it had skipped": {func(w *world) {
			w.node.local = 20
			w.configure("remote.log.delete.on.disable", "true")
			w.configure("remote.storage.enable", "false")
		}, twoSegments, 6},
		"to be deleted if it were not tiered": {func(w *world) { w.configure("remote.log.delete.on.disable", "true") }, twoSegments, 6},
		"a deletion that was broken off": {func(w *world) {
			w.write(&remotelog.PartitionDelete{Topic: "tiered", Partition: tiered, State: remotelog.PartitionMarked})
		}, "[]", 4},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *world) {
				w.node.end = 25
				w.round()
				if got := w.remote(tiered); got != twoSegments {
					t.Fatalf("got %v, want %v", got, twoSegments)
				}
				tt.do(w)
				w.round()
				if got := w.remote(tiered); got != tt.want || w.objects() != tt.objects {
					t.Errorf("%s and %d objects, want %s and %d", got, w.objects(), tt.want, tt.objects)
				}
			})
		})
	}
}

// TestPartitionsOfOthers are not processed, and what was known of them is forgotten.
func TestPartitionsOfOthers(t *testing.T) {
	run(t, func(w *world) {
		w.node.end = 25
		w.round()
		mine := map[bool]int32{}
		for p := range int32(3) {
			number, _ := metashards.NumberOf(w.image, kafka.TopicIDPartition{TopicID: tieredID, Partition: p})
			mine[number == 1] = p
		}
		w.push(&metarecord.ShardRecord{Kind: int8(metadata.RemoteLogShard), Shard: 0, Owner: 2, Epoch: 6})
		w.look()
		for here, p := range mine {
			at := kafka.TopicIDPartition{TopicID: tieredID, Partition: p}
			if _, err := w.s.shards.Of(at); (err == nil) != here {
				t.Errorf("partition %d is found: %v", p, err)
			}
			isChecked := false
			w.s.checks.WithObjects(at, func(*inspect.State) { isChecked = true })
			if hasTask := w.s.passes.Of(at).Topic != ""; hasTask != here || isChecked != here {
				t.Errorf("partition %d has a task: %v, is checked: %v", p, hasTask, isChecked)
			}
		}
	})
}

// TestPlacesOfPasses lets no more passes run than there are slots, and gives a free one to who has waited longest.
func TestPlacesOfPasses(t *testing.T) {
	run(t, func(w *world) {
		w.round()
		byDue := []kafka.TopicIDPartition{tiered, {TopicID: tieredID, Partition: 1}, {TopicID: tieredID, Partition: 2}}
		slices.SortFunc(byDue, func(a, b kafka.TopicIDPartition) int { return w.task(a).Due.Compare(w.task(b).Due) })
		time.Sleep(time.Until(w.task(byDue[1]).Due))
		expectRunning := func(want ...kafka.TopicIDPartition) {
			got := slices.DeleteFunc(slices.Clone(byDue), func(p kafka.TopicIDPartition) bool { return !w.task(p).Running })
			if !slices.Equal(got, want) {
				w.t.Fatalf("got passes over %v, want %v", got, want)
			}
		}
		w.node.held = make(chan struct{})
		defer w.runPasses()()
		for _, next := range byDue[:2] { // No time passes, so only a slot that becomes free can start the second.
			expectRunning(next)
			w.node.held <- struct{}{}
			w.node.held <- struct{}{} // a pass describes twice
			synctest.Wait()
		}
		expectRunning()
	}, "remote.log.manager.copier.thread.pool.size", "1")
}

// TestFailures are tried again, later each time, and forgotten with the first success.
func TestFailures(t *testing.T) {
	run(t, func(w *world) {
		w.node.err = errors.New("away")
		last := time.Duration(0)
		for i := range 4 {
			w.look()
			got := w.task(tiered)
			pause := time.Until(got.Due)
			if got.Failures != i+1 || got.Running || pause < last || pause <= 0 {
				t.Fatalf("after %d failures: %+v, the next attempt is in %s", i+1, got, pause)
			}
			w.look()
			if again := w.task(tiered); again.Failures != i+1 {
				t.Fatal("the next attempt did not wait")
			}
			last = pause
			time.Sleep(pause)
		}
		w.node.set(func() { w.node.err = nil })
		w.look()
		if got := w.task(tiered); got.Failures != 0 || time.Until(got.Due) < w.s.settings.Interval*9/10 || time.Until(got.Due) > w.s.settings.Interval {
			t.Fatalf("%+v, due in %s", got, time.Until(got.Due))
		}
	}, "remote.log.manager.task.retry.jitter", "0", "remote.log.manager.task.retry.backoff.ms", "100")
}

// TestChanges make a pass due at once: another leader's or the topic's configs. What comes while a pass runs counts for the next.
func TestChanges(t *testing.T) {
	led := func(epoch int32) *metarecord.PartitionRecord {
		return &metarecord.PartitionRecord{TopicID: tieredID, Replicas: []int32{9}, ISR: []int32{9}, Leader: 9, LeaderEpoch: epoch}
	}
	for name, tt := range map[string]struct {
		do         func(w *world)
		this, next bool
	}{
		"a config":          {func(w *world) { w.configure("retention.ms", "1") }, true, true},
		"another leader":    {func(w *world) { w.push(led(1)) }, true, false},
		"the same leader":   {func(w *world) { w.push(led(0)) }, false, false},
		"another's configs": {func(w *world) { w.otherConfig() }, false, false},
	} {
		for _, during := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, during a pass %v", name, during), func(t *testing.T) {
				run(t, func(w *world) {
					w.topic("other", uuid.UUID{8}, 1)
					w.round()
					if during {
						w.node.set(func() { w.node.held = make(chan struct{}) })
						time.Sleep(w.s.settings.Interval)
						w.look()
						tt.do(w)
						close(w.node.held)
						synctest.Wait()
					} else {
						tt.do(w)
					}
					due := func(p int32) bool {
						return !w.task(kafka.TopicIDPartition{TopicID: tieredID, Partition: p}).Due.After(time.Now())
					}
					if due(0) != tt.this || due(1) != tt.next {
						t.Errorf("due: %v, another partition: %v", due(0), due(1))
					}
				})
			})
		}
	}
}

func (w *world) otherConfig() {
	value := "1"
	w.push(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: "other", Name: "retention.ms", Value: &value})
}
