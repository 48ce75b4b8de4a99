package fetch

import (
	"math"
	"math/rand/v2"

	"chancery.example/chancery.git/gateway/internal/fetchsession"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/storage"
)

// A large fetch session has a session on each of its storage nodes (storage.FetchSession). A partition that has been read to its
// end is parked: fetches skip it until the client moves it or its node reports a change. Whenever that cannot be relied on, all
// partitions are woken and the nodes' sessions start over.

// minWatchedPartitions is the session size below which reading every partition is too cheap to keep state on the nodes for.
const minWatchedPartitions = 4

// watch is what the storage nodes know of one client session. It belongs to the session's current fetch.
type watch struct {
	terms watchTerms
	// topics are those of the partitions. They were current at imageOffset, and the ACLs allowed them at aclOffset.
	topics                 map[uuid.UUID]*metadata.Topic
	imageOffset, aclOffset int64
	nodes                  map[int32]*nodeSession
	partitions             map[kafka.TopicIDPartition]*nodeSession
	// lost means that a node no longer watches its parked partitions.
	lost bool
}

// watchTerms are the properties of a request that affect how all its partitions are routed, authorized and read.
type watchTerms struct {
	host, rack string
	groups     principal.Groups
	node       int32
	isolation  int8
}

// nodeSession is the session on one storage node.
type nodeSession struct {
	// next goes into the next request. Its epoch is 0 until the node has confirmed the session, which release 0.1 never does.
	next       storage.FetchSession
	partitions int
}

func newStorageSession() storage.FetchSession { return storage.FetchSession{ID: rand.Uint64() | 1} }

// resumeWatch takes over the watch of the session's previous fetch, or starts one.
func (f *fetching) resumeWatch() {
	q := f.q
	if f.session.Size < minWatchedPartitions || q.replicaID >= 0 || q.maxBytes < 0 || !ValidIsolation(q.isolation) {
		f.session.Watch = nil
		f.session.WakeAll()
		f.grow()
		return
	}
	f.grow()
	if f.watch, _ = f.session.Watch.(*watch); f.watch == nil {
		f.watch = &watch{
			topics: map[uuid.UUID]*metadata.Topic{}, nodes: map[int32]*nodeSession{},
			partitions: make(map[kafka.TopicIDPartition]*nodeSession, f.session.Size),
		}
		f.session.Watch = f.watch
	}
	for _, k := range q.forgotten {
		// If the topic was deleted or replaced, checkWatch starts over.
		if topic, _ := inbound.PartitionOf(f.h.Image(), k.TopicID, k.Topic, k.Partition); topic != nil {
			f.watch.forget(kafka.TopicIDPartition{TopicID: topic.ID, Partition: k.Partition})
		}
	}
}

// grow makes room for the partitions that the session has added to the fetch.
func (f *fetching) grow() {
	f.reads = f.session.Reads
	more := len(f.reads) - len(f.places)
	f.places = append(f.places, make([]place, more)...)
	f.results = append(f.results, make([]storage.FetchPartitionResult, more)...)
}

// checkWatch starts over if a parked partition might now be routed, authorized or read differently.
func (f *fetching) checkWatch(img metadata.Reader) {
	w := f.watch
	if w == nil {
		return
	}
	terms := watchTerms{host: f.r.Conn.Host, groups: f.r.Conn.Groups, rack: f.q.rack, node: f.r.Conn.NodeID, isolation: f.q.isolation}
	stale := w.lost || terms != w.terms
	if w.imageOffset != img.Offset() || w.aclOffset != f.r.Access.MetadataOffset() {
		for id, topic := range w.topics {
			stale = stale || img.Topic(id) != topic || f.r.Access.DeniesTopic(topic, "")
		}
	}
	w.terms, w.imageOffset, w.aclOffset, w.lost = terms, img.Offset(), f.r.Access.MetadataOffset(), false
	if !stale {
		return
	}
	clear(w.topics)
	clear(w.partitions)
	for _, s := range w.nodes {
		s.restart()
	}
	f.session.WakeAll()
	f.grow()
}

// restart keeps the id, so that the node replaces the old session instead of waiting for it to expire.
func (s *nodeSession) restart() { *s = nodeSession{next: storage.FetchSession{ID: s.next.ID}} }

func (w *watch) forget(key kafka.TopicIDPartition) {
	s := w.partitions[key]
	if s == nil {
		return
	}
	delete(w.partitions, key)
	s.next.Forgotten = append(s.next.Forgotten, key)
	if s.partitions--; s.partitions == 0 {
		s.restart()
	}
}

// watchPlaces records where the partitions have been routed, and adds the nodes that have only parked ones to the fetch.
func (f *fetching) watchPlaces() {
	w := f.watch
	if w == nil {
		return
	}
	for i, at := range f.places {
		if at.node == noNode {
			continue
		}
		s := w.nodes[at.node]
		if s == nil {
			s = &nodeSession{next: newStorageSession()}
			w.nodes[at.node] = s
		}
		if key := (kafka.TopicIDPartition{TopicID: at.topic.ID, Partition: f.reads[i].Partition}); w.partitions[key] != s {
			w.forget(key)
			w.partitions[key], w.topics[key.TopicID] = s, at.topic
			s.partitions++
		}
	}
	for id, s := range w.nodes {
		if s.partitions > 0 {
			f.addNode(id)
		}
	}
}

// takeChanged advances a node's session, and wakes the partitions that its result has after the listed ones. res is nil if the
// fetch failed.
func (f *fetching) takeChanged(node int32, res *storage.FetchResult, listed int) {
	w := f.watch
	if w == nil {
		return
	}
	s := w.nodes[node]
	if res == nil || !res.InSession || s.next.Epoch == math.MaxInt32 {
		w.lost = w.lost || s.next.Epoch > 0
		// A failed request may still reach the node, where it must not replace the next session.
		s.next = newStorageSession()
		return
	}
	s.next = storage.FetchSession{ID: s.next.ID, Epoch: s.next.Epoch + 1}
	for k := listed; k < len(res.Partitions); k++ {
		p := &res.Partitions[k]
		if w.partitions[kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}] != s {
			continue
		}
		topic, key := w.topics[p.TopicID], fetchsession.Key{TopicID: p.TopicID, Partition: p.Partition}
		if f.r.Version < 13 {
			key = fetchsession.Key{Topic: topic.Name, Partition: p.Partition}
		}
		if f.session.Wake(key) {
			f.grow()
			i := len(f.reads) - 1
			f.places[i] = place{topic: topic, node: node}
			f.takeResult(i, p)
		}
	}
}

func (f *fetching) lostWatch() bool { return f.watch != nil && f.watch.lost }

// idle reports whether the i-th partition has nothing left to read, and its node will report when that changes.
func (f *fetching) idle(i int) bool {
	res := &f.results[i]
	if f.watch == nil || res.Error != errcode.None || res.Tiered || f.places[i].node == noNode {
		return false
	}
	end := res.HighWatermark
	if f.q.isolation == storage.ReadCommitted {
		end = res.LastStableOffset
	}
	return f.reads[i].FetchOffset >= end && f.watch.nodes[f.places[i].node].next.Epoch > 0
}
