package handler

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/load"
	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/sharesession"
	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/gateway/internal/wire"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

const (
	// The values of ShareAcquireMode.
	batchOptimized = 0
	recordLimit    = 1

	// shareErrorPause keeps clients, which fetch again at once, from spinning on a partition that fails, or on a paused connection.
	shareErrorPause = 100 * time.Millisecond
	// shareBytesWithoutTurn limits a read that takes no turn in the fair queue, in a cluster with tenants. Without it, new or idle sessions
	// that find a backlog could take a node from the other tenants.
	shareBytesWithoutTurn = 256 << 10
)

// shareFetching is a ShareFetch in progress. Partitions and results have the same indexes.
type shareFetching struct {
	*shareRequest
	q          *kmsg.ShareFetchRequest
	partitions []sharesession.Partition
	results    []shareResult
	nodes      []shareNode

	maxBytes         int
	bytes, coldBytes int
	records          int64
	// withheldBytes is the size of the largest batch that a node has withheld because the gateway had reserved no memory for it. The next
	// fetch reserves that much. A withheld batch ends the wait.
	withheldBytes int32
	// failed says that a node has returned an error, moved that the client must learn of a new leader. Both end the wait.
	failed, moved bool
}

// shareResult is one partition of the response.
type shareResult struct {
	key      kafka.TopicIDPartition
	code     errcode.Code
	records  storage.Records
	acquired []storage.AcquiredRange
	// report includes the partition although it has neither records nor an error.
	report bool
}

// shareNode is a leader and the indexes of its partitions.
type shareNode struct {
	id      int32
	indexes []int
}

// shareFetch serves ShareFetch (78): it applies the acknowledgements, and then acquires records at the partitions' leaders.
func (h *Handlers) shareFetch(ctx context.Context, r *Request, q *kmsg.ShareFetchRequest) (*wire.Message, error) {
	deadline := h.Now().Add(time.Duration(q.MaxWaitMillis) * time.Millisecond)
	r.Trace.ExpectWait(deadline.Sub(r.Arrived))
	f, err := h.beginShareFetch(r, q)
	if err != nil {
		if errcode.Of(err) == errcode.ShareSessionLimitReached {
			_ = lifecycle.Sleep(ctx, deadline.Sub(h.Now())) // clients retry at once; the response is the same if the wait is cut short
		}
		return h.encode(r, api.ErrorResponse(q, err)), nil
	}
	f.acknowledge(ctx)
	if len(f.partitions) > 0 && !q.IsRenewAck {
		began := h.Now()
		longest, err := r.ChargePoll(len(f.partitions), deadline.Sub(began))
		if err != nil {
			return nil, err
		}
		f.fetch(h.AsReader(ctx, r), began.Add(longest))
		r.Waited += h.Now().Sub(began)
	}
	return f.response(), nil
}

func (h *Handlers) beginShareFetch(r *Request, q *kmsg.ShareFetchRequest) (*shareFetching, error) {
	s, err := h.newShareRequest(r, q.GroupID, q.MemberID, q.ShareSessionEpoch, q.IsRenewAck)
	if err != nil {
		return nil, err
	}
	var added, forgotten []kafka.TopicIDPartition
	for _, t := range q.Topics {
		for _, p := range t.Partitions {
			key := kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p.Partition}
			added = append(added, key)
			for _, b := range p.AcknowledgementBatches {
				s.addBatch(s.ackOf(key), b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
			}
		}
	}
	for _, t := range q.ForgottenTopicsData {
		for _, p := range t.Partitions {
			forgotten = append(forgotten, kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p})
		}
	}
	switch {
	case q.IsRenewAck && (q.MaxBytes != 0 || q.MinBytes != 0 || q.MaxRecords != 0 || q.MaxWaitMillis != 0):
		return nil, errcode.InvalidRequest.Errorf("MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0 if IsRenewAck is true.")
	case q.MaxRecords < 0:
		return nil, errcode.InvalidRequest.Errorf("MaxRecords is %d, but must not be negative.", q.MaxRecords)
	case q.ShareAcquireMode != batchOptimized && q.ShareAcquireMode != recordLimit:
		return nil, errcode.InvalidRequest.Errorf("ShareAcquireMode is %d; expected 0 or 1.", q.ShareAcquireMode)
	case q.ShareSessionEpoch == sharesession.InitialEpoch && len(s.acks) > 0:
		return nil, errcode.InvalidRequest.Errorf("The request that opens a share session cannot acknowledge records.")
	}
	f := &shareFetching{shareRequest: s, q: q}
	maxSessions := h.config.MaxShareSessionsPerNode * max(1, len(s.image.Brokers()))
	s.ref, f.partitions, err = h.shareSessions.Fetch(&s.session, added, forgotten, maxSessions)
	return f, err
}

// fetch acquires records. It does all its throttling first, because a record that is locked and then held back would use up one of its
// deliveries.
func (f *shareFetching) fetch(ctx context.Context, deadline time.Time) {
	h := f.h
	if !h.shareSessions.BeginAcquiring(&f.r.Conn.Shares) {
		_ = lifecycle.Sleep(ctx, min(shareErrorPause, deadline.Sub(h.Now()))) // The response is the same if the wait is cut short.
		return
	}
	defer h.shareSessions.EndAcquiring(&f.r.Conn.Shares)
	allowed := f.r.Quota.AwaitFetch(ctx, deadline.Sub(h.Now()))
	if !f.ref.Cold {
		// A new session does not know its tier yet, and reconnecting must not get around the limit on cold reads.
		f.ref.Cold = f.r.Quota.AwaitColdRead(ctx, 0) == 0
	}
	if f.ref.Cold {
		allowed = min(allowed, f.r.Quota.AwaitColdRead(ctx, deadline.Sub(h.Now())))
	}
	f.r.OverQuota = allowed == 0
	if f.awaitRoom(ctx, deadline) {
		deadline = h.Now()
		f.leadWithWithheld()
	}
	f.routePartitions()
	room := f.r.Conn.Memory.ReserveFetch(max(1, min(f.q.MaxBytes, h.config.FetchMaxBytes)))
	defer func() { f.r.Conn.Memory.ReleaseFetch(room, f.bytes) }()
	f.maxBytes = int(min(allowed, room))
	granted := 0
	if f.ref.Cold && allowed > 0 {
		granted = h.Pacer.Wait(ctx, f.maxBytes, max(0, deadline.Sub(h.Now())))
		f.maxBytes = granted
	}
	if f.maxBytes > 0 {
		f.acquire(ctx, deadline)
		f.dropUnshared()
		f.ref.Cold = f.coldBytes > 0
		f.ref.LastBytes = f.bytes
	}
	if f.withheldBytes > 0 {
		f.r.Records.Lacked(int(f.withheldBytes))
	}
	if granted > 0 || f.coldBytes > 0 {
		h.Pacer.Settle(granted, f.coldBytes)
		f.r.Quota.Charge(h.Now(), throttle.ColdRead, int64(f.coldBytes))
	}
	if f.records == 0 && !f.moved && (f.failed || len(f.nodes) == 0) {
		h.AwaitNewer(ctx, f.image.Offset(), min(shareErrorPause, deadline.Sub(h.Now())))
	}
	for i := range f.partitions {
		f.partitions[i].Report = f.results[i].code != errcode.None
	}
	h.releaseShareSession(ctx, h.shareSessions.Fetched(f.ref, f.partitions, f.records), false)
}

// dropUnshared drops the records of a topic that its owner has stopped sharing with this tenant while the fetch waited. Their locks expire.
func (f *shareFetching) dropUnshared() {
	for i := range f.results {
		if res := &f.results[i]; f.h.ShareEndedSince(f.image, f.r, res.key.TopicID) {
			res.records.Release()
			*res = shareResult{key: res.key, code: errcode.UnknownTopicId}
		}
	}
}

// awaitRoom reports whether the fetch now holds memory for a batch that was withheld from the last one. It waits no longer than the
// client does, whose other partitions and acknowledgements must go on.
func (f *shareFetching) awaitRoom(ctx context.Context, deadline time.Time) bool {
	ctx, cancel := context.WithTimeout(ctx, deadline.Sub(f.h.Now()))
	defer cancel()
	return f.r.Records.AwaitRoom(ctx) && f.r.Records.ReservedBytes() > 0
}

// leadWithWithheld moves a partition whose batch was withheld to the front, because only the first batch of a fetch may be large.
func (f *shareFetching) leadWithWithheld() {
	if i := slices.IndexFunc(f.partitions, func(p sharesession.Partition) bool { return p.Withheld }); i > 0 {
		f.partitions[0], f.partitions[i] = f.partitions[i], f.partitions[0]
	}
	f.partitions[0].Withheld = false
}

// routePartitions groups the partitions by their leaders. It tells the client of each change of leader once, although the gateway could
// follow the change silently. A client that learned of the change later would drop the acknowledgements of the records that it holds by
// then.
func (f *shareFetching) routePartitions() {
	f.image = f.h.Image()
	f.results = make([]shareResult, len(f.partitions))
	for i := range f.partitions {
		p := &f.partitions[i]
		leader, code := f.route(p.TopicIDPartition)
		if code == errcode.None {
			if p.Leader != sharesession.Unknown && p.Leader != leader {
				code = errcode.NotLeaderOrFollower
				f.moved = true
			}
			p.Leader = leader
		}
		f.results[i] = (shareResult{key: p.TopicIDPartition, code: code, report: p.Report})
		if code != errcode.None || f.r.IsWithheld(f.image, p.TopicID) {
			continue
		}
		at := slices.IndexFunc(f.nodes, func(n shareNode) bool { return n.id == leader })
		if at < 0 {
			at = len(f.nodes)
			f.nodes = append(f.nodes, shareNode{id: leader})
		}
		f.nodes[at].indexes = append(f.nodes[at].indexes, i)
	}
}

// acquire locks records at the leaders. With one node, a single call waits and acquires. Several nodes are asked one after the other without
// a wait, so that MaxRecords holds for all together. If none has records, acquire waits for any of them and asks again.
func (f *shareFetching) acquire(ctx context.Context, deadline time.Time) {
	for len(f.nodes) > 0 && ctx.Err() == nil {
		if len(f.nodes) == 1 && !f.takesTurns() {
			f.take(f.nodes[0], f.ask(ctx, f.nodes[0], f.q.MaxRecords, f.minBytes(), f.waitUntil(deadline)))
			return
		}
		f.awaitMinBytes(ctx, deadline)
		for _, n := range f.nodes {
			if left := int64(f.q.MaxRecords) - f.records; left > 0 && f.bytes < f.maxBytes && !f.hasFailed(n) {
				f.take(n, f.ask(ctx, n, int32(left), 1, 0))
			}
		}
		wait := f.waitUntil(deadline)
		if f.records > 0 || f.withheldBytes > 0 || f.failed || wait == 0 {
			return
		}
		f.awaitAny(ctx, slices.Repeat([]int{1}, len(f.nodes)), wait)
		if f.failed || f.q.MaxRecords <= 0 {
			return
		}
	}
}

// takesTurns reports whether the session reads so much that it must share the nodes with other tenants. A turn cannot be held during
// a wait, so such a session waits and acquires in separate calls. One with a few small jobs is spared those calls.
func (f *shareFetching) takesTurns() bool {
	return f.ref.LastBytes >= load.BulkBytes && f.hasTenants()
}

func (f *shareFetching) hasTenants() bool { return len(f.image.Tenants().All()) > 0 }

// hasFailed reports whether all of a node's partitions have an error, as they do if the node did not respond.
func (f *shareFetching) hasFailed(n shareNode) bool {
	return !slices.ContainsFunc(n.indexes, func(i int) bool { return f.results[i].code == errcode.None })
}

// maxFirstBatchBytes bounds the first batch of the next node. Only the first batch of the whole response may exceed MaxBytes.
func (f *shareFetching) maxFirstBatchBytes() int32 {
	if f.bytes > 0 {
		return int32(f.maxBytes - f.bytes)
	}
	return max(int32(f.maxBytes), f.r.Records.ReservedBytes(), memory.OrdinaryBatchBytes)
}

// ask sends a share fetch to one node. It returns nil if the node did not respond.
func (f *shareFetching) ask(ctx context.Context, n shareNode, maxRecords int32, minBytes int, wait time.Duration) *storage.FetchResult {
	maxBytes := int32(f.maxBytes - f.bytes)
	if f.hasTenants() && !f.takesTurns() {
		maxBytes = min(maxBytes, max(shareBytesWithoutTurn, f.q.MinBytes))
	}
	req := &storage.FetchRequest{
		ReplicaID: storage.ConsumerReplicaID, ReplicaEpoch: -1, MetadataOffset: f.image.Offset(),
		MaxWaitMs: int32(wait.Milliseconds()), MinBytes: int32(minBytes), MaxBytes: maxBytes,
		Partitions: make([]storage.FetchPartition, len(n.indexes)),
		Share: &storagev1.ShareFetch{
			Session: f.h.lockOwner(f.ref), MaxRecords: maxRecords, BatchSize: f.q.BatchSize, RecordLimit: f.q.ShareAcquireMode == recordLimit,
			MaxFirstBatchBytes: f.maxFirstBatchBytes(),
		},
	}
	for k, i := range n.indexes {
		p := &f.partitions[i]
		req.Partitions[k] = storage.FetchPartition{
			TopicID: p.TopicID, Partition: p.Partition, FetchOffset: storage.ShareFetchOffset, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1,
		}
	}
	var res *storage.FetchResult
	node, err := f.h.Storage(n.id)
	if err == nil {
		called := f.r.Trace.Now()
		if maxRecords > 0 && f.takesTurns() {
			res, err = f.h.FetchInTurn(ctx, f.r.Conn.Tenant, n.id, node, req)
		} else {
			res, err = node.Fetch(ctx, req)
		}
		f.r.Trace.Add(called, trace.Call{Service: trace.Storage, Node: n.id, Err: err})
	}
	if err != nil {
		f.h.Logger.Debug("a share fetch from a storage node failed", "node", n.id, "error", err)
	}
	return res
}

// take adds a node's result to the response. A nil result fails the node's partitions with NOT_LEADER_OR_FOLLOWER.
func (f *shareFetching) take(n shareNode, res *storage.FetchResult) {
	for k, i := range n.indexes {
		got := &storage.FetchPartitionResult{Error: errcode.NotLeaderOrFollower}
		if res != nil {
			got = &res.Partitions[k]
		}
		out := &f.results[i]
		out.code = survivable(got.Error)
		out.records = got.Records
		out.acquired = got.Acquired
		f.failed = f.failed || out.code != errcode.None
		f.bytes += got.Records.Len()
		if got.WithheldBytes > memory.OrdinaryBatchBytes { // A smaller batch needs no room, only its turn to be the first.
			f.partitions[i].Withheld = true
			f.withheldBytes = max(f.withheldBytes, got.WithheldBytes)
		}
		if got.Tiered {
			f.coldBytes += got.Records.Len()
		}
		for _, r := range got.Acquired {
			f.records += r.LastOffset - r.FirstOffset + 1
		}
	}
}

// survivable maps a node's code to one that Java's share consumer retries; it throws any other out of poll.
func survivable(code errcode.Code) errcode.Code {
	switch code {
	case errcode.None, errcode.NotLeaderOrFollower, errcode.KafkaStorageError, errcode.UnknownTopicOrPartition, errcode.UnknownTopicId:
		return code
	case errcode.OffsetOutOfRange: // see storage.ShareFetchOffset
		return errcode.ReplicaNotAvailable
	case errcode.CorruptMessage:
		return errcode.KafkaStorageError
	default:
		return errcode.UnknownServerError
	}
}
