// Package fetch answers Fetch (1), which reads record batches.
//
// Version 5 has log start offsets, 7 sessions (KIP-227), 9 leader epochs, 11 racks and preferred read replicas, 12 is
// flexible and finds divergence, 13 has topic ids, 16 gives the address of a new leader.
//
// decode.go reads the request. The session supplies the partitions, and route.go finds their nodes. collect.go waits for records,
// nodes.go does the fan-out, and limits.go decides when there are enough and how many the response has.
// Followers do not replicate through gateways, so every reader is served as a consumer.
//
// A gateway with a zone chooses the replicas itself (replica.go). At any other, a client with a rack may read from the follower
// that it is connected to. If the connection's node is unknown, that gateway follows preferred read replicas on the client's behalf.
package fetch

import (
	"context"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/fetchsession"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/gateway/internal/tail"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/flows"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// Handler answers the fetches of a gateway. Its methods may be called from any goroutine.
type Handler struct {
	inbound.Gateway
	gatewayID int32
	sessions  *fetchsession.Cache
	tails     *tail.Set
	large     largeBatches
	tiering   tieringclient.Reader
	crossZone *crosszone.Meter
	maxBytes  int32
	zone      string
	inZone    bool
}

// New creates a handler. The meter counts the records for consumers in other zones; it may be nil.
func New(g inbound.Gateway, gatewayID int32, sessions *fetchsession.Cache, tiering tieringclient.Reader, meter *crosszone.Meter) *Handler {
	tails := &tail.Set{Storage: g.Storage, Flows: flows.RuleOf(g.Node)}
	return &Handler{
		Gateway: g, gatewayID: gatewayID, sessions: sessions, tails: tails, tiering: tiering, crossZone: meter,
		maxBytes: int32(configdef.FetchMaxBytes.Of(g.Node)), zone: configdef.BrokerRack.Of(g.Node), inZone: configdef.FetchInZoneEnable.Of(g.Node),
	}
}

// Conn is the state of one connection. The zero value is ready to use.
type Conn struct {
	coldReads coldReads
	// watch is nil while a fetch has it.
	watch atomic.Pointer[watch]
	// sentAway has the partitions for which the client was given a preferred read replica. If it comes back, it cannot reach that
	// replica, or reaches it through this very connection, and would never get a record if it were sent away again.
	sentAway recent
	// tierLate has those that are read from their leaders, because the remote tier has kept them waiting.
	tierLate recent
	// lacking is the partition for whose records the next fetch needs room.
	lacking atomic.Pointer[kafka.TopicIDPartition]
}

// Serve answers a fetch. An error closes the connection.
func (h *Handler) Serve(ctx context.Context, conn *Conn, r *inbound.Request) (*wire.Message, error) {
	q, ok := decodeFetch(r)
	if !ok {
		return nil, wire.ErrMalformed
	}
	f := &fetching{h: h, conn: conn, r: r, q: q}
	// A client over its quota, or one for which the gateway has no memory, gets an empty answer and asks again.
	allowed := r.Quota.FetchBytes()
	if allowed == 0 || r.OverQuota {
		r.OverQuota = true
		return f.postponed(), nil
	}
	if !f.awaitRoom(ctx) {
		return f.postponed(), nil
	}
	if q.maxBytes > allowed {
		// Whole batches never fill the bound exactly, so a min_bytes near it would always wait.
		q.maxBytes = allowed
		q.minBytes = min(q.minBytes, max(1, allowed/2))
	}
	session, code := h.sessions.Begin(h.Now(), r.Conn.Principal, q.sessionID, q.sessionEpoch, r.Version >= 13, q.wanted, q.forgotten)
	if code != errcode.None {
		return f.response(fetchsession.Answer{Error: code}), nil
	}
	wait, err := r.ChargePoll(len(session.Reads), time.Duration(max(q.maxWaitMs, 0))*time.Millisecond)
	if err != nil {
		return nil, err
	}
	f.session = session
	// A session parks the partitions that are at their ends, and a fetch reads only the others. So its work follows what has changed.
	if !f.parks() {
		session.WakeAll()
	}
	f.grow()
	if len(f.reads) > 0 && q.fromConsumer() && !ValidIsolation(q.isolation) {
		return f.failAll(errcode.UnknownServerError), nil
	}
	ctx = h.AsReader(ctx, r)
	f.run(ctx, wait)
	f.failUnshared()
	f.failNegativeSizes()
	f.countForeignClient(ctx)
	return f.response(session.Finish(h.Now(), f.outcome())), nil
}

// place is where a partition is read.
type place struct {
	topic *metadata.Topic
	// node is noNode for a partition that cannot be read, whose result is set already.
	node int32
	// unknown means that the topic or partition does not exist for this client, which does not end the wait for others.
	unknown bool
	// leaderOnly means that a replica in the gateway's zone has failed to serve the partition in this fetch; sentAway, that the
	// client is given a preferred read replica.
	leaderOnly, sentAway bool
	progress
}

const noNode = inbound.UnknownNode

// fetching is a fetch in flight; reads, places and results have the same index.
type fetching struct {
	h       *Handler
	conn    *Conn
	r       *inbound.Request
	q       *fetchRequest
	reads   []fetchsession.Read
	places  []place
	results []storage.FetchPartitionResult
	session *fetchsession.Fetch
	watch   *watch

	// image has routed the partitions; view is built from it when it is needed.
	image metadata.Reader
	view  *routing.View
	// failed means that a partition has an error that ends the wait.
	failed bool
	// reservedFor is the partition for which the fetch holds memory, or nil. droppedBytes is the most that one partition has lacked in it.
	reservedFor  *kafka.TopicIDPartition
	droppedBytes int32
	// leaders are the nodes whose addresses go with the response.
	leaders []int32
}

// grow makes room for the partitions that the session has added to the fetch.
func (f *fetching) grow() {
	f.reads = f.session.Reads
	more := len(f.reads) - len(f.places)
	f.places = append(f.places, make([]place, more)...)
	f.results = append(f.results, make([]storage.FetchPartitionResult, more)...)
}

// failedResult is the result of a partition that could not be read.
func failedResult(code errcode.Code) storage.FetchPartitionResult {
	return storage.FetchPartitionResult{
		Error: code, HighWatermark: -1, LastStableOffset: -1, LogStartOffset: -1, PreferredReadReplica: -1,
		Diverging: storage.NoDivergence, Leader: storage.NoLeader,
	}
}

// run reads all partitions, retrying briefly during a leader change.
func (f *fetching) run(ctx context.Context, wait time.Duration) {
	began := f.h.Now()
	defer func() { f.r.Waited += f.h.Now().Sub(began) }()
	f.r.Trace.ExpectWait(wait)
	retryUntil := began.Add(min(wait, inbound.HandoverWait))
	f.takeWatch(ctx)
	defer f.leaveWatch()
	for {
		f.route()
		isFinal := f.readAll(ctx, wait-f.h.Now().Sub(began))
		if isFinal && !f.awaitNewLeader(ctx, retryUntil) {
			return
		}
		f.release()
	}
}

// awaitNewLeader reports whether the fetch should be routed again, because it had nothing but a lost leader and the image has changed.
// That spares the client an error and a round trip for its metadata.
func (f *fetching) awaitNewLeader(ctx context.Context, until time.Time) bool {
	left := until.Sub(f.h.Now())
	if !f.worthRetrying() || left <= 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	return f.h.Await(ctx, f.image.Offset()+1) == nil
}

// failUnshared withholds the records of a share that has ended while the fetch waited.
func (f *fetching) failUnshared() {
	if f.image.SharedWith(f.r.Conn.Tenant) == nil {
		return
	}
	for i := range f.places {
		if at := &f.places[i]; at.topic != nil && f.h.ShareEndedSince(f.image, f.r, at.topic.ID) {
			f.results[i].Records.Release()
			f.results[i] = failedResult(errcode.UnknownTopicOrPartition)
			at.idle = false
		}
	}
}

// worthRetrying reports whether a partition's leader is changing and no records of other partitions would be held up.
func (f *fetching) worthRetrying() bool {
	lost := false
	for i := range f.results {
		if f.results[i].Records.Len() > 0 || f.places[i].sentAway {
			return false
		}
		lost = lost || f.results[i].Error == errcode.NotLeaderOrFollower
	}
	return lost && f.q.fromConsumer()
}

// release releases all records.
func (f *fetching) release() {
	f.r.Records.Forget()
	for i := range f.results {
		f.noteUnsent(i, f.results[i].Records.Len())
		f.results[i].Records.Release()
	}
}

// outcome sums the results up for the session.
func (f *fetching) outcome() []fetchsession.Outcome {
	outcomes := make([]fetchsession.Outcome, len(f.results))
	for i := range f.results {
		res := &f.results[i]
		outcomes[i] = fetchsession.Outcome{
			HighWatermark: res.HighWatermark, LogStartOffset: res.LogStartOffset, Bytes: res.Records.Len(), Idle: f.places[i].idle,
			Failed: res.Error != errcode.None, Preferred: res.PreferredReadReplica >= 0, Diverging: res.Diverging != storage.NoDivergence,
		}
	}
	return outcomes
}
