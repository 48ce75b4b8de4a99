package fetch

import (
	"context"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/gateway/internal/tail"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// A gateway with a zone reads from the in-sync replica in that zone, whatever node the client means. Only records are taken from a
// follower: it may be behind, so whatever else it answers is asked of the leader again, within the same request.
//
// A client whose rack is another zone is sent to a gateway there, if one has an address of its own.
//
// A connection is sent away once in recentInterval for each partition, and is otherwise served. A client that still has an old connection
// for that node would otherwise go in circles.
//
// A request that is repeated at the leader carries no rack. A node refuses such a request unless it leads, so even a stale image cannot
// reset a consumer. The gateway remembers nothing about a follower that has failed: the controller soon takes it out of the ISR, and until
// then each fetch costs one more call within the zone.

// readsInZone reports whether the gateway chooses the replicas of this fetch. Otherwise the client and the leaders do, as in Kafka.
func (f *fetching) readsInZone() bool {
	return f.h.zone != "" && f.h.inZone && f.q.fromConsumer() && !f.inspectsReplica()
}

func (f *fetching) inspectsReplica() bool { return f.r.Conn.InspectsReplica(f.q.replicaID) }

// rackOfNoNode makes a follower answer a fetch, and keeps a leader from preferring another replica.
const rackOfNoNode = "\x00"

// chooseReplica returns the node that serves the i-th partition, or noNode. preferred is the replica that its leader has named, or
// noNode. With sendAway the client must go to that node itself, which takes it to a gateway in its own zone.
func (f *fetching) chooseReplica(i int, p *metadata.Partition, preferred int32) (node int32, sendAway bool) {
	switch {
	case f.inspectsReplica():
		return f.r.Conn.ReplicaOf(p), false
	case f.readsInZone():
		if id, ok := f.replicaInClientsZone(i, p); ok {
			return id, true
		}
		at := &f.places[i]
		at.leaderOnly = at.leaderOnly || f.conn.tierLate.has(f.h.Now, f.key(i))
		if id, ok := routing.ReadReplica(f.image, p, f.h.gatewayID, f.h.zone); ok && !at.leaderOnly {
			return id, false
		}
	case preferred != noNode:
		return preferred, false
	case f.q.rack != "" && slices.Contains(p.Replicas, f.r.Conn.NodeID):
		return f.r.Conn.NodeID, false
	}
	return max(p.Leader, noNode), false
}

// redirect routes partitions to the read replicas that their leaders prefer, for a client that cannot go there itself. It reports
// whether there were any.
func (f *fetching) redirect() (redirected bool) {
	if f.q.rack == "" || f.r.Conn.NodeID != inbound.UnknownNode || f.readsInZone() {
		return false
	}
	for i := range f.results {
		at := &f.places[i]
		res := &f.results[i]
		if res.PreferredReadReplica >= 0 && res.Error == errcode.None {
			at.node, _ = f.chooseReplica(i, at.topic.Partitions[f.reads[i].Partition], res.PreferredReadReplica)
			redirected = true
		}
	}
	return redirected
}

// source says how the i-th partition is asked for. With a rack, the node answers as a follower too.
func (f *fetching) source(i int) tail.Source {
	at := &f.places[i]
	from := tail.Source{Node: at.node, Isolation: f.q.isolation, Tenant: f.r.Conn.Tenant}
	switch {
	case f.inspectsReplica():
		from.Rack = rackOfNoNode
	case !f.readsInZone():
		from.Rack = f.q.rack
	case !at.leaderOnly && f.inOwnZone(at.node):
		from.Rack = f.h.zone
	}
	return from
}

func (f *fetching) inOwnZone(node int32) bool {
	return f.image.Broker(node).Zone() == f.h.zone
}

// turnToLeaders marks the partitions whose answer only the leader may give, and reports whether there are any.
func (f *fetching) turnToLeaders() (turned bool) {
	if !f.readsInZone() {
		return false
	}
	for i := range f.results {
		if at := &f.places[i]; at.node != noNode && !at.leaderOnly && f.needsLeader(i) {
			at.leaderOnly = true
			turned = true
		}
	}
	return turned
}

func (f *fetching) needsLeader(i int) bool {
	at := &f.places[i]
	res := &f.results[i]
	switch {
	case res.Error == errcode.OffsetOutOfRange, res.Diverging != storage.NoDivergence, res.PreferredReadReplica >= 0:
		// These move the client's position. Even the leader of the image may be a follower by now.
		return f.inOwnZone(at.node)
	case res.Error == errcode.None, at.node == at.topic.Partitions[f.reads[i].Partition].Leader:
		return false
	case res.Tiered:
		// The leader may still have on its disk what the store cannot give, but records that have been read are not dropped for that.
		return f.recordBytes() == 0
	}
	return true
}

// replicaInClientsZone returns a replica whose address leads to the client's zone, unless the client was sent there a moment ago.
func (f *fetching) replicaInClientsZone(i int, p *metadata.Partition) (int32, bool) {
	if f.q.rack == "" || f.q.rack == f.h.zone {
		return noNode, false
	}
	if f.view == nil {
		f.view = new(f.h.View(f.image, f.r))
	}
	id, ok := f.view.PreferredReadReplica(p, f.q.rack)
	return id, ok && id != f.r.Conn.NodeID && (f.places[i].sentAway || f.conn.sentAway.first(f.h.Now(), f.key(i)))
}

func (f *fetching) key(i int) kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: f.places[i].topic.ID, Partition: f.reads[i].Partition}
}

// tierPatience is how long the remote tier may take before the leader is asked, which may still have the records on its disk.
const tierPatience = 2 * time.Second

// noteLateTier sends the connection's next fetches of a partition to its leader, if the remote tier has failed or is overdue.
func (f *fetching) noteLateTier(p *coldPart) {
	late := !p.arrived && f.h.Now().Sub(p.read.began) >= tierPatience
	if f.readsInZone() && (late || p.arrived && p.read.err != nil) {
		f.conn.tierLate.first(f.h.Now(), f.key(p.index))
	}
}

// countForeignClient counts the records of a client that says that it is in another zone. Only the cluster's own zones count, since
// the rack becomes a label of metrics.
func (f *fetching) countForeignClient(ctx context.Context) {
	if !f.h.crossZone.Crosses(f.q.rack) || f.recordBytes() == 0 || !slices.Contains(metadata.Zones(f.image), f.q.rack) {
		return
	}
	for i := range f.results {
		if n := f.results[i].Records.Len(); n > 0 {
			f.h.crossZone.AddRead(ctx, report.ZoneClient, f.q.rack, f.places[i].topic.ID, n)
		}
	}
}

// recentInterval is how long a connection remembers a detour.
const recentInterval = 30 * time.Second

// recent is a set of partitions that is emptied after each interval. It is safe for concurrent use.
type recent struct {
	mu         sync.Mutex
	since      time.Time
	partitions map[kafka.TopicIDPartition]bool
}

// has reads the clock only if the partition was added.
func (s *recent) has(now func() time.Time, key kafka.TopicIDPartition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.partitions[key] && now().Sub(s.since) < recentInterval
}

// first adds a partition, and reports whether it is new in this interval.
func (s *recent) first(now time.Time, key kafka.TopicIDPartition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.partitions == nil || now.Sub(s.since) >= recentInterval {
		s.since = now
		s.partitions = map[kafka.TopicIDPartition]bool{}
	}
	known := s.partitions[key]
	s.partitions[key] = true
	return !known
}
