// Package fetch answers Fetch (1), which reads record batches.
//
// Version 5 has log start offsets, 7 sessions (KIP-227), 9 leader epochs, 11 racks and preferred read replicas, 12 is
// flexible and finds divergence, 13 has topic ids, 16 gives the address of a new leader.
//
// The session supplies the partitions and the image their nodes. collect.go waits for records, nodes.go does the fan-out, and
// limits.go decides when there are enough and how many the response has.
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
	"chancery.example/chancery.git/gateway/internal/topicusage"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// replicaStateTag is the tagged field that holds the replica id from version 15 on.
const replicaStateTag = 1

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
	return &Handler{
		Gateway: g, gatewayID: gatewayID, sessions: sessions, tails: &tail.Set{Storage: g.Storage}, tiering: tiering, crossZone: meter,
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

// fetchRequest is a decoded request.
type fetchRequest struct {
	replicaID    int32
	maxWaitMs    int32
	minBytes     int32
	maxBytes     int32
	isolation    int8
	sessionID    int32
	sessionEpoch int32
	wanted       []fetchsession.Read
	forgotten    []fetchsession.Key
	rack         string
}

// Independent reports whether a fetch may run beside others, as those without a session do.
func Independent(r *inbound.Request) bool {
	if r.Quota.Limited() {
		return false // Each response must be charged before the next fetch reads.
	}
	if r.Version < 7 {
		return true
	}
	in := wire.NewReader(r.Body)
	at := 17 // max wait, min bytes, max bytes, isolation, after the replica id
	if r.Version >= 15 {
		at = 13
	}
	in.Bytes(at)
	in.Int32()
	return in.Int32() == fetchsession.FinalEpoch && !in.Failed()
}

func decodeFetch(r *inbound.Request) (*fetchRequest, bool) {
	v := r.Version
	flexible := v >= 12
	ids := v >= 13
	q := &fetchRequest{replicaID: storage.ConsumerReplicaID, sessionEpoch: fetchsession.FinalEpoch}
	in := wire.NewReader(r.Body)
	if v < 15 {
		q.replicaID = in.Int32()
	}
	q.maxWaitMs = in.Int32()
	q.minBytes = in.Int32()
	q.maxBytes = in.Int32()
	q.isolation = in.Int8()
	if v >= 7 {
		q.sessionID = in.Int32()
		q.sessionEpoch = in.Int32()
	}
	for range in.Count(flexible, 2) {
		key := decodeTopic(&in, r.Conn.Tenant, flexible, ids)
		n := in.Count(flexible, 16)
		if q.wanted == nil && n > 0 {
			q.wanted = make([]fetchsession.Read, 0, n)
		}
		for range n {
			q.wanted = append(q.wanted, decodeFetchPartition(&in, v, key))
			if in.Failed() {
				return nil, false
			}
		}
		in.SkipTags(flexible)
	}
	if v >= 7 {
		decodeForgotten(&in, r.Conn.Tenant, q, flexible, ids)
	}
	if v >= 11 {
		q.rack = string(in.String(flexible))
	}
	if flexible {
		in.Tags(func(tag uint32, value []byte) {
			if tag != replicaStateTag {
				return
			}
			state := wire.NewReader(value)
			q.replicaID = state.Int32()
			if state.Failed() || v < 15 {
				in.Fail()
			}
		})
	}
	return q, !in.Failed()
}

// decodeTopic reads the name or id of a topic.
func decodeTopic(in *wire.Reader, prefix tenant.Prefix, flexible, ids bool) fetchsession.Key {
	if ids {
		return fetchsession.Key{TopicID: in.Uuid()}
	}
	return fetchsession.Key{Topic: prefix.Add(string(in.String(flexible)))}
}

func decodeFetchPartition(in *wire.Reader, v int16, key fetchsession.Key) fetchsession.Read {
	p := fetchsession.Read{Key: key, LeaderEpoch: -1, LastFetchedEpoch: -1, LogStartOffset: -1}
	p.Partition = in.Int32()
	if v >= 9 {
		p.LeaderEpoch = in.Int32()
	}
	p.FetchOffset = in.Int64()
	if v >= 12 {
		p.LastFetchedEpoch = in.Int32()
	}
	if v >= 5 {
		p.LogStartOffset = in.Int64()
	}
	p.MaxBytes = in.Int32()
	in.SkipTags(v >= 12)
	return p
}

func decodeForgotten(in *wire.Reader, prefix tenant.Prefix, q *fetchRequest, flexible, ids bool) {
	for range in.Count(flexible, 2) {
		key := decodeTopic(in, prefix, flexible, ids)
		for range in.Count(flexible, 4) {
			key.Partition = in.Int32()
			q.forgotten = append(q.forgotten, key)
		}
		in.SkipTags(flexible)
		if in.Failed() {
			return
		}
	}
}

// Serve answers a fetch. An error closes the connection.
func (h *Handler) Serve(ctx context.Context, conn *Conn, r *inbound.Request) (*wire.Message, error) {
	q, ok := decodeFetch(r)
	if !ok {
		return nil, wire.ErrMalformed
	}
	f := &fetching{h: h, conn: conn, r: r, q: q}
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
	about, code := h.sessions.Begin(h.Now(), r.Conn.Principal, q.sessionID, q.sessionEpoch, r.Version >= 13, q.wanted, q.forgotten)
	if code != errcode.None {
		return f.response(fetchsession.Answer{Error: code}), nil
	}
	wait, err := r.ChargePoll(len(about.Reads), time.Duration(max(q.maxWaitMs, 0))*time.Millisecond)
	if err != nil {
		return nil, err
	}
	f.session = about
	if !f.parks() {
		about.WakeAll()
	}
	f.grow()
	if len(f.reads) > 0 && q.replicaID < 0 && !ValidIsolation(q.isolation) {
		return f.failAll(errcode.UnknownServerError), nil
	}
	ctx = h.AsReader(ctx, r)
	f.run(ctx, wait)
	f.failUnshared()
	f.failNegativeSizes()
	f.countForeignClient(ctx)
	return f.response(about.Finish(h.Now(), f.outcome())), nil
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
	// owed is the partition for which the fetch holds memory, or nil. droppedBytes is the most that one partition has lacked in it.
	owed         *kafka.TopicIDPartition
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
		if !f.ask(ctx, wait-f.h.Now().Sub(began)) {
			f.release()
			continue
		}
		left := retryUntil.Sub(f.h.Now())
		if !f.worthRetrying() || left <= 0 {
			return
		}
		moved, cancel := context.WithTimeout(ctx, left)
		err := f.h.Await(moved, f.image.Offset()+1)
		cancel()
		if err != nil {
			return
		}
		f.release()
	}
}

// route finds the node of each partition.
func (f *fetching) route() {
	f.image = f.h.Image()
	f.view = nil
	f.failed = false
	img := f.r.Topics(f.image)
	f.checkWatch(img)
	f.noteParked()
	ids := f.r.Version >= 13
	for i := range f.reads {
		read := &f.reads[i]
		at := &f.places[i]
		topic, partition := inbound.PartitionOf(img, read.TopicID, read.Topic, read.Partition)
		at.node = noNode
		at.unknown = false
		switch {
		case f.q.replicaID >= 0 && f.r.Access.DeniesReplication():
			at.unknown = true
			f.results[i] = failedResult(errcode.TopicAuthorizationFailed)
		case ids && (!f.r.Conn.Sees(topic) || read.TopicID.IsZero()):
			code := unknownIDCode(img, read)
			at.unknown = code != errcode.InconsistentTopicId
			f.failed = f.failed || !at.unknown
			f.results[i] = failedResult(code)
		case f.q.replicaID < 0 && f.r.Access.DeniesTopic(topic, read.Topic):
			at.unknown = true
			f.results[i] = failedResult(errcode.TopicAuthorizationFailed)
		case partition == nil:
			at.unknown = true
			f.results[i] = failedResult(errcode.UnknownTopicOrPartition)
		default:
			at.topic = topic
			read.KnownAs = topic.Name
			f.h.NoteUse(f.r, topic.ID, topicusage.Read)
			if code := f.check(i, partition); code != errcode.None {
				f.refuse(i, code)
				continue
			}
			switch node, sendAway := f.chooseReplica(i, partition, noNode); {
			case sendAway:
				f.refuse(i, errcode.None)
				f.results[i].PreferredReadReplica = node
				at.sentAway = true
			case node == noNode:
				f.refuse(i, errcode.NotLeaderOrFollower)
			default:
				at.node = node
			}
		}
	}
}

// refuse fails a partition with an error that ends the wait.
func (f *fetching) refuse(i int, code errcode.Code) {
	f.failed = true
	f.places[i].node = noNode
	f.results[i] = failedResult(code)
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
	return lost && f.q.replicaID < 0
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
