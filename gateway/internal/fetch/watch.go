package fetch

import (
	"context"
	"time"

	"chancery.example/chancery.git/gateway/internal/fetchsession"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/tail"
	"chancery.example/chancery.git/gateway/internal/topicusage"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// A session's partition that has been read to its end is parked: fetches skip it until the client moves it or its tail changes.
// Whenever that cannot be relied on, all partitions are woken.
//
//   - After any change of the metadata, each of the session's topics is looked up and authorized again. If one has changed or is denied,
//     one fetch looks at all partitions. So does a fetch with another isolation level or rack, or on another connection.
//   - If a subscription has ended, or the connection has not fetched for 5 s, the partitions are read from the node, within the
//     client's request.

// watch is a connection's place in the tails. It belongs to one fetch at a time.
type watch struct {
	*tail.Reader
	// turn is new for each fetch. A session that has another was not the last to use the watch.
	turn  *int
	terms watchTerms
	// topics are those of the parked partitions. They were current at imageOffset, and the ACLs allowed them at aclOffset.
	topics                 map[uuid.UUID]*metadata.Topic
	imageOffset, aclOffset int64
	// noteAt is when those topics are next noted as read.
	noteAt time.Time
}

// watchTerms are the properties of a request that affect how all its partitions are routed, authorized and read.
type watchTerms struct {
	host, rack string
	groups     principal.Groups
	node       int32
	isolation  int8
}

// parks reports whether the fetch may skip partitions.
func (f *fetching) parks() bool {
	return f.session.Size > 0 && f.q.fromConsumer() && !f.inspectsReplica() && f.q.maxBytes >= 0 && ValidIsolation(f.q.isolation)
}

// takeWatch takes over the watch of the connection's previous fetch, or starts one.
func (f *fetching) takeWatch(ctx context.Context) {
	f.watch = f.conn.watch.Swap(nil)
	if f.watch == nil || !f.watch.Begin() {
		f.watch = &watch{Reader: f.h.tails.NewReader(ctx, f.r.Conn.Memory), topics: map[uuid.UUID]*metadata.Topic{}}
	}
	if !f.parks() || f.session.Watch != any(f.watch.turn) {
		f.wakeAll()
	}
	f.watch.turn = new(int)
	f.session.Watch = f.watch.turn
	for _, k := range f.q.forgotten {
		// If the topic was deleted or replaced, checkWatch wakes all.
		if topic, _ := inbound.PartitionOf(f.r.Topics(f.h.Image()), k.TopicID, k.Topic, k.Partition); topic != nil {
			f.watch.Unpark(kafka.TopicIDPartition{TopicID: topic.ID, Partition: k.Partition})
		}
	}
}

// leaveWatch keeps the watch for the next fetch. Of fetches that ran side by side, the last one's remains.
func (f *fetching) leaveWatch() {
	f.watch.End()
	if other := f.conn.watch.Swap(f.watch); other != nil {
		other.Close()
	}
}

// checkWatch wakes all partitions if a parked one might now be routed, authorized or read differently.
func (f *fetching) checkWatch(img metadata.Reader) {
	w := f.watch
	terms := watchTerms{host: f.r.Conn.Host, groups: f.r.Conn.Groups, rack: f.q.rack, node: f.r.Conn.NodeID, isolation: f.q.isolation}
	stale := terms != w.terms
	if w.imageOffset != img.Offset() || w.aclOffset != f.r.Access.MetadataOffset() {
		for id, topic := range w.topics {
			stale = stale || img.Topic(id) != topic || f.r.Access.DeniesTopic(topic, "")
		}
	}
	w.terms = terms
	w.imageOffset = img.Offset()
	w.aclOffset = f.r.Access.MetadataOffset()
	if stale {
		f.wakeAll()
	}
}

// noteParked keeps a topic in use while a consumer waits at its end, without a pass over the parked topics in every fetch.
func (f *fetching) noteParked() {
	if f.r.Arrived.Before(f.watch.noteAt) {
		return
	}
	f.watch.noteAt = f.r.Arrived.Add(report.UsageResolution)
	for id := range f.watch.topics {
		f.h.NoteUse(f.r, id, topicusage.Read)
	}
}

func (f *fetching) wakeAll() {
	if len(f.watch.topics) > 0 {
		clear(f.watch.topics)
		f.watch.UnparkAll()
	}
	f.session.WakeAll()
	f.grow()
}

// wake adds a parked partition to the fetch.
func (f *fetching) wake(p kafka.TopicIDPartition, node int32) {
	topic := f.watch.topics[p.TopicID]
	key := fetchsession.Key{TopicID: p.TopicID, Partition: p.Partition}
	if f.r.Version < 13 {
		key = fetchsession.Key{Topic: topic.Name, Partition: p.Partition}
	}
	if f.session.Wake(key) {
		f.grow()
		i := len(f.reads) - 1
		f.places[i] = place{topic: topic, node: node}
		f.results[i] = failedResult(errcode.None)
	}
}
