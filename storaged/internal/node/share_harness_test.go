package node_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/storaged/internal/share"
)

// queue is the share group "g" on partition 0 of a topic. It plays the share coordinator and the remote tier.
type queue struct {
	*cluster
	share.Tiering
	id uuid.UUID

	stateMu             sync.Mutex
	state               sharestate.State
	stateErr, remoteErr error
	remoteLost          bool
	remoteDelay         time.Duration
	// gathered has the size of each TryWrite, and singleWrites counts the writes through Do. tryWrite, if set, answers TryWrite.
	gathered     []int
	singleWrites int
	tryWrite     func(ctx context.Context, entries []sharestate.Entry) []bool
}

func newQueue(t testing.TB) *queue {
	q := &queue{cluster: newCluster(t, 0, nil), state: sharestate.State{StartOffset: sharestate.Unset}}
	q.coordinator = &fakeCoordinator{answer: allInTransaction}
	q.shares = share.Services{States: q, Tiering: q, Nodes: func(id int32) (storage.Node, error) { return q.reach(id, id) }}
	for _, id := range []int32{1, 2} {
		q.dirs[id] = t.TempDir()
		n := q.start(id)
		t.Cleanup(func() { n.Shares().Close(); q.stop(id) })
	}
	q.commit(&metarecord.FeatureLevelRecord{Name: feature.ShareVersion, FeatureLevel: 2})
	q.topic("__transaction_state", 1, 1)
	q.id = q.topic("a", 1, 1, 2)
	q.groupConfig("share.auto.offset.reset", "earliest")
	return q
}

func onQueue(t *testing.T, test func(t *testing.T, q *queue)) {
	synctest.Test(t, func(t *testing.T) { test(t, newQueue(t)) })
}

func (q *queue) Do(_ context.Context, op kmsg.Key, _ string, entries []sharestate.Entry) []sharestate.Entry {
	q.stateMu.Lock()
	defer q.stateMu.Unlock()
	if op == kmsg.WriteShareGroupState {
		q.singleWrites++
	}
	return q.applyLocked(op, entries)
}

func (q *queue) TryWrite(ctx context.Context, _ string, entries []sharestate.Entry) (written []bool) {
	q.locked(func() { q.gathered = append(q.gathered, len(entries)) })
	if q.tryWrite != nil {
		return q.tryWrite(ctx, entries)
	}
	q.stateMu.Lock()
	defer q.stateMu.Unlock()
	for i := range entries {
		written = append(written, q.applyLocked(kmsg.WriteShareGroupState, entries[i:])[0].Err == nil)
	}
	return written
}

func (q *queue) applyLocked(op kmsg.Key, entries []sharestate.Entry) []sharestate.Entry {
	switch change := entries[0].State; {
	case q.stateErr != nil:
	case op == kmsg.ReadShareGroupState:
		q.state.LeaderEpoch = change.LeaderEpoch
	case op == kmsg.InitializeShareGroupState:
		q.state = change
	case op == kmsg.WriteShareGroupState:
		q.state.StartOffset = max(q.state.StartOffset, change.StartOffset)
		q.state.Batches = sharestate.Merge(q.state.Batches, change.Batches, q.state.StartOffset)
	}
	return []sharestate.Entry{{State: q.state, Err: q.stateErr}}
}

// Read serves one record, and another one if the request's limit allows that.
func (q *queue) Read(ctx context.Context, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	select {
	case <-time.After(q.remoteDelay):
	case <-ctx.Done():
		return nil, errcode.RequestTimedOut.Err()
	}
	q.stateMu.Lock()
	defer q.stateMu.Unlock()
	data := batch("remote").Materialize()
	if q.remoteLost {
		data = recordbatch.EmptyBatch(0, 0, 0)
	}
	recordbatch.Header(data).SetBaseOffset(req.GetFetchOffset())
	end := req.GetFetchOffset() + 1
	if limit := req.GetLimitOffset(); limit == 0 || limit > end {
		stale := batch("stale").Materialize()
		recordbatch.Header(stale).SetBaseOffset(end)
		data = append(data, stale...)
		end++
	}
	return &storagerpc.TierRead{Records: storage.Records{Buffers: buffersOf(data)}, EndOffset: end}, q.remoteErr
}

func (q *queue) locked(f func()) {
	q.stateMu.Lock()
	defer q.stateMu.Unlock()
	f()
}

func (q *queue) groupConfig(name, value string) {
	q.commit(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceGroup), ResourceName: "g", Name: name, Value: &value})
}

func (q *queue) leader() storage.Node { return q.node(q.partition(q.id).Leader) }

func (q *queue) append(req *storage.AppendRequest) {
	q.t.Helper()
	if r := produce(q.node(q.partition(q.id).Leader), req); r.Error != errcode.None {
		q.t.Fatalf("append: %s, want success", r.Error)
	}
}

func (q *queue) send(values ...string) {
	q.append(appendRequest(q.id, storage.AcksAll, batch(values...)))
}

func shareSession(member string) *storagev1.ShareSession {
	return &storagev1.ShareSession{Group: []byte("g"), Member: []byte(member), Id: 1, GatewayId: 9}
}

func (q *queue) request(member string, maxRecords int32) *storage.FetchRequest {
	req := fetchRequest(q.id, storage.ShareFetchOffset)
	req.MaxWaitMs = 2000
	req.Share = &storagev1.ShareFetch{Session: shareSession(member), MaxRecords: maxRecords, BatchSize: 100}
	return req
}

// run describes what a fetch returns for each partition: an error, or the acquired ranges and the values that were sent.
func (q *queue) run(ctx context.Context, req *storage.FetchRequest) (out string) {
	res, err := q.leader().Fetch(ctx, req)
	if err != nil {
		return err.Error()
	}
	defer res.Release()
	for _, p := range res.Partitions {
		if p.Error != errcode.None {
			out += p.Error.Name()
		} else if len(p.Acquired) > 0 || p.Records.Len() > 0 {
			out += fmt.Sprintf("%v %.6q", p.Acquired, values(q.t, p))
		}
	}
	return out
}

func (q *queue) waiting(ctx context.Context, req *storage.FetchRequest) <-chan string {
	result := make(chan string, 1)
	go func() { result <- q.run(ctx, req) }()
	synctest.Wait()
	return result
}

func (q *queue) want(what string, got any, want string) {
	q.t.Helper()
	if fmt.Sprint(got) != want {
		q.t.Fatalf("%s: got `%v`, want `%s`", what, got, want)
	}
}

func (q *queue) receives(member, want string) {
	q.t.Helper()
	q.want("fetch by "+member, q.run(q.t.Context(), q.request(member, 100)), want)
}

func (q *queue) acks(member string, first, last int64, ackType byte, want errcode.Code) {
	q.t.Helper()
	resp, _ := q.leader().ShareAcknowledge(q.t.Context(), &storagev1.ShareAcknowledgeRequest{
		Session: shareSession(member), Renewing: true, Partitions: []*storagev1.ShareAcknowledgePartition{{
			Key:     &storagev1.PartitionKey{TopicId: q.id[:]},
			Batches: []*storagev1.AcknowledgementBatch{{FirstOffset: first, LastOffset: last, Types: []byte{ackType}}},
		}},
	})
	q.want("acknowledgement by "+member, errcode.Code(resp.GetPartitions()[0].GetErrorCode()), want.Name())
}

func (q *queue) moveLeader() {
	q.elect(q.id, 3-q.partition(q.id).Leader, 1, 2)
	pass(2 * time.Second)
}
