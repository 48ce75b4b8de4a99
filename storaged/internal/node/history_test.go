package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/replicaset"
)

func newTieredCluster(t *testing.T, nodes int32, props map[string]string, tiering replicaset.Tiering) *cluster {
	c := newCluster(t, 0, props)
	c.tiering = tiering
	c.coordinator = &fakeCoordinator{answer: allInTransaction}
	for id := range nodes {
		c.dirs[id+1] = t.TempDir()
		c.start(id + 1)
		t.Cleanup(func() { c.stop(id + 1) })
	}
	return c
}

// bucket is a remote tier with one batch for each offset.
type bucket struct {
	mu      sync.Mutex
	batches map[int64][]byte
	away    bool
	// hangs makes Confirm wait for its deadline.
	hangs bool
	reads int
	// end is the answer to FindEnd, which fails without one. asked are its requests.
	end   *tieringv1.FindEndResponse
	asked []*tieringv1.FindEndRequest
}

func (b *bucket) change(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *bucket) Read(_ context.Context, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reads++
	data := b.batches[req.GetFetchOffset()]
	switch {
	case b.away:
		return nil, errcode.KafkaStorageError.Errorf("the store is away")
	case data == nil:
		return nil, errcode.UnknownServerError.Errorf("no such object")
	}
	return &storagerpc.TierRead{Records: storage.Records{Buffers: buffersOf(data)}, EndOffset: req.GetFetchOffset() + 1}, nil
}

func (b *bucket) Confirm(ctx context.Context, req *tieringv1.ConfirmRequest) tieringclient.Confirmation {
	answer := tieringclient.Confirmation{Offset: req.GetFromOffset()}
	var hangs bool
	b.change(func() { hangs = b.hangs })
	if hangs {
		<-ctx.Done()
		return answer
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for ; answer.Offset < req.GetEndOffset(); answer.Offset++ {
		switch data := b.batches[answer.Offset]; {
		case b.away, data != nil && recordbatch.Header(data).Count() == 0:
			return answer
		case data == nil:
			answer.Presence = tieringclient.Missing
			return answer
		}
	}
	answer.Presence = tieringclient.Present
	return answer
}

func (b *bucket) FindOffset(_ context.Context, req *tieringv1.FindOffsetRequest) (*tieringv1.FindOffsetResponse, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.away {
		return nil, errors.New("connection refused")
	}
	for offset := req.GetLogStartOffset(); offset < req.GetLocalLogStartOffset(); offset++ {
		if data := b.batches[offset]; data != nil && recordbatch.Header(data).MaxTimestamp() >= req.GetTimestampMs() {
			return &tieringv1.FindOffsetResponse{Found: true, Offset: offset}, nil
		}
	}
	return &tieringv1.FindOffsetResponse{}, nil
}

// history is the tiered topic "a" on node 1 of three, with one record for each minute and segment. Offsets 0 to 7 are remote, and
// all 10 are local. Offset 2 is in a transaction that is aborted at offset abortAt.
type history struct {
	*cluster
	id    uuid.UUID
	store *bucket
}

const remoteEnd = 8

// onlyTheFirstExpiresMs lies between the ages of a new history's first record, 150 s, and its second, 90 s.
const onlyTheFirstExpiresMs = "120000"

var untiered = map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"}

func newHistory(t *testing.T, abortAt int) history {
	store := &bucket{batches: map[int64][]byte{}}
	c := newTieredCluster(t, 3, nil, store)
	c.setTopic("a", map[string]string{"remote.storage.enable": "true", "retention.ms": "-1", "internal.segment.bytes": "100"})
	c.topic("__transaction_state", 1, 1)
	h := history{c, c.topic("a", 1, 1), store}
	c.commit(&metarecord.ShardRecord{Kind: 4, Shard: 3, Owner: 1, Epoch: 2})
	for i := range 10 {
		switch i {
		case 2:
			produce(c.node(1), txnAppend(h.id, 12, txnBatch(0, 0, "aborted")))
		case abortAt:
			endTxn(t, c, kmsg.WriteTxnMarkersRequestMarker{ProducerEpoch: 1}, 0)
		default:
			produce(c.node(1), appendRequest(h.id, storage.AcksAll, batch(fmt.Sprint(i))))
		}
		res := fetch(t, c.node(1), fetchRequest(h.id, int64(i)))
		if data, err := res.Records.ReadAll(); err != nil || len(data) == 0 {
			t.Fatalf("offset %d: got %d bytes and %v, want a batch", i, len(data), err)
		} else if i < remoteEnd {
			store.batches[int64(i)] = data
		}
		res.Records.Release()
		pass(10 * time.Second)
		if i == 0 {
			pass(50 * time.Second)
		}
	}
	updateTier(t, c.node(1), h.id, func(q *storagev1.UpdateTierPartition) { q.RemoteEndOffset = remoteEnd })
	return h
}

// add has the balancer add a node, and waits until it is in sync.
func (h history) add(t *testing.T, id int32) {
	t.Helper()
	change := metarecord.NewPartitionChange(h.id, 0)
	change.Replicas = append(slices.Clone(h.partition(h.id).Replicas), id)
	change.AddingReplicas = []int32{id}
	h.commit(change, markRecord(h.id, &balance.Mark{To: change.Replicas, Urgency: balance.Low}))
	h.awaitISR(t, h.id, slices.Clone(change.Replicas)...)
	change = metarecord.NewPartitionChange(h.id, 0)
	change.AddingReplicas = []int32{}
	h.commit(change, markRecord(h.id, nil))
}

func (h history) wantAbortedAt(t *testing.T, id int32, offset int64) {
	t.Helper()
	got, err := h.logOf(id).AbortedTransactions(offset, offset+1)
	if want := []storage.AbortedTransaction{{ProducerID: 7, FirstOffset: 2}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("node %d lists %v and %v at offset %d, want %v", id, got, err, offset, want)
	}
}

func TestSkippingWithABadSnapshot(t *testing.T) {
	for name, spoil := range map[string]func(path string) error{
		"missing": os.Remove,
		"empty":   func(path string) error { return os.Truncate(path, 0) },
		"damaged": func(path string) error { return os.Truncate(path, 30) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHistory(t, 9)
				if err := spoil(filepath.Join(h.logOf(1).Dir(), fmt.Sprintf("%020d.snapshot", remoteEnd))); err != nil {
					t.Fatal(err)
				}
				h.add(t, 2)
				if start := h.logOf(2).LocalLogStartOffset(); start != remoteEnd || h.failures() > 0 {
					t.Errorf("the replica starts at %d, and %d directories have failed; want %d and none", start, h.failures(), remoteEnd)
				}
				h.wantAbortedAt(t, 2, remoteEnd)
			})
		})
	}
}

func TestFollowerRefusesABadDescription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t, 9)
		h.assign(h.id, 1, 2)
		h.awaitISR(t, h.id, 1, 2)
		r := h.node(2).Replicas().All()[0]
		valid, err := h.logOf(1).ProducersAt(remoteEnd)
		if err != nil {
			t.Fatal(err)
		}
		for name, d := range map[string]*storagev1.TierDescription{
			"no producers":      {LocalLogStartOffset: 20},
			"damaged producers": {LocalLogStartOffset: 20, ProducerSnapshot: valid[:30]},
			"a negative start":  {LocalLogStartOffset: 20, ProducerSnapshot: valid, LogStartOffset: -5},
			"a future epoch":    {LocalLogStartOffset: 20, ProducerSnapshot: valid, Epochs: []*storagev1.EpochStart{{Epoch: 9}}},
		} {
			r.StartLocally(0, d)
			if v := r.View(); v.Failed || v.LogEnd != 10 {
				t.Fatalf("%s: the log ends at %d, failed: %v; want it unchanged", name, v.LogEnd, v.Failed)
			}
		}
	})
}

func TestFollowerSurvivesABadResponse(t *testing.T) {
	notAMarker := recordbatch.NewOptions()
	notAMarker.ProducerID = 7
	notAMarker.ProducerEpoch = 0
	notAMarker.Transactional = true
	notAMarker.Control = true
	for name, spoil := range map[string]func(*storage.FetchPartitionResult){
		"a negative divergence": func(r *storage.FetchPartitionResult) { r.Diverging = storage.EpochEndOffset{EndOffset: -7} },
		"a control batch that is no marker": func(r *storage.FetchPartitionResult) {
			r.Records.Release()
			r.Records = storage.Records{Buffers: build(notAMarker, []byte("k"))}
			recordbatch.Header(r.Records.Buffers[0].ReadOnlyData()).SetBaseOffset(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 2, nil)
				var once sync.Once
				c.set(func() {
					c.spy = func(_ *storage.FetchRequest, res *storage.FetchResult) {
						if res == nil || len(res.Partitions) == 0 {
							return
						}
						if p := &res.Partitions[0]; p.HighWatermark == 1 && p.Records.Len() > 0 {
							once.Do(func() { spoil(p) })
						}
					}
				})
				topic := c.topic("a", 1, 1, 2)
				c.write(topic, 2)
				if cuts, _ := c.logOf(2).Truncations(); cuts > 0 || c.failures() > 0 {
					t.Errorf("%d truncations and %d failed directories, want none", cuts, c.failures())
				}
			})
		})
	}
}

func TestMoveWaitsWhileTheLeavingReplicaHasTheLastCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t, 9)
		h.add(t, 2)
		h.elect(h.id, 2, 1, 2)
		object := h.store.batches[3]
		h.store.change(func() { delete(h.store.batches, 3) })
		change := metarecord.NewPartitionChange(h.id, 0)
		change.Replicas = []int32{2, 3, 1}
		change.AddingReplicas = []int32{3}
		change.RemovingReplicas = []int32{1}
		h.commit(change)
		pass(time.Minute)
		if isr := h.partition(h.id).ISR; !sameSet(isr, 1, 2) {
			t.Fatalf("the ISR is %v, want the move to wait for the repair", isr)
		}
		h.store.change(func() { h.store.batches[3] = object })
		h.awaitISR(t, h.id, 1, 2, 3)
	})
}

func TestUntieringKeepsLocalRetention(t *testing.T) {
	replaceAll := func(_ *testing.T, h history) {
		h.elect(h.id, 2, 2, 3)
		h.assign(h.id, 2, 3)
	}
	for name, test := range map[string]struct {
		configs       map[string]string
		before, after func(*testing.T, history)
		start         int64
	}{
		"followers have skipped": {},
		"the leader has skipped": {before: func(_ *testing.T, h history) { h.elect(h.id, 2, 1, 2, 3) }},
		"the objects are gone": {before: func(_ *testing.T, h history) {
			h.elect(h.id, 2, 1, 2, 3)
			h.store.change(func() { clear(h.store.batches) })
		}},
		"the objects are gone, and the only whole replica is away": {
			before: func(_ *testing.T, h history) {
				h.stop(1)
				h.elect(h.id, 2, 2, 3)
				h.store.change(func() { clear(h.store.batches) })
			},
			after: func(_ *testing.T, h history) {
				pass(time.Minute)
				h.start(1)
			},
		},
		"all have skipped": {before: replaceAll},
		"a limit of time":  {before: replaceAll, configs: map[string]string{"local.retention.ms": onlyTheFirstExpiresMs}, start: 1},
		"a limit of bytes": {before: replaceAll, configs: map[string]string{"local.retention.bytes": "600"}, start: 1},
		"a restart between": {
			before: func(t *testing.T, h history) {
				replaceAll(t, h)
				h.store.change(func() { h.store.away = true })
			},
			after: func(_ *testing.T, h history) {
				pass(time.Minute)
				h.stop(2)
				h.start(2)
				h.store.change(func() { h.store.away = false })
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHistory(t, 5)
				h.add(t, 2)
				h.add(t, 3)
				if test.before != nil {
					test.before(t, h)
				}
				h.setTopic("a", map[string]string{"local.retention.ms": "-1"})
				if test.configs != nil {
					h.setTopic("a", test.configs)
				}
				h.setTopic("a", untiered)
				if test.after != nil {
					test.after(t, h)
				}
				for _, id := range h.partition(h.id).Replicas {
					l := h.logOf(id)
					eventually(t, "a whole log", func() bool { return l.LocalLogStartOffset() == l.LogStartOffset() })
					h.stop(id)
					h.start(id)
					l = h.logOf(id)
					if l.LogStartOffset() != test.start {
						t.Fatalf("node %d starts at %d, want %d", id, l.LogStartOffset(), test.start)
					}
					for offset := test.start; offset < 10; offset++ {
						records, err := l.ReadIntact(offset, 1, offset+1)
						if err != nil || records.Len() == 0 {
							t.Errorf("node %d has %d bytes and %v at offset %d, want a batch", id, records.Len(), err, offset)
						}
						records.Release()
					}
					h.wantAbortedAt(t, id, 2)
				}
			})
		})
	}
}

func TestOpenTransactionOutlivesItsSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t, -1)
		files, err := filepath.Glob(filepath.Join(h.logOf(1).Dir(), "*.snapshot"))
		l := h.logOf(1)
		config := h.logOf(1).Config()
		h.stop(1)
		for _, path := range append(files, filepath.Join(l.Dir(), fmt.Sprintf("%020d.snapshot", 10))) {
			err = errors.Join(err, os.Remove(path))
		}
		if err != nil {
			t.Fatal(err)
		}
		l, err = log.Open(log.Options{Dir: h.dirs[1], Topic: "a", Config: config, CleanShutdown: true})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Abandon()
		if open := l.Producers().OpenTransactions(); len(open) != 1 {
			t.Errorf("got the open transactions %v, want one", open)
		}
	})
}
