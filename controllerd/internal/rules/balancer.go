package rules

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/mirrors"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/planner"
)

// This file turns a round of the balancer into records. A move is an ordinary reassignment together with a mark: an entry in the balancer's
// stored state that says that the reassignment is the balancer's, and why. A move between two directories of one node has only the mark.

// Balancing is what a round of the balancer wants done. It was planned off the event loop, on the image Seen, so each part is
// checked against what has happened since. A partition appears in it once at most.
type Balancing struct {
	Seen          *metadata.Image
	Start, Cancel []Step
	// Ended are the partitions whose marks no longer apply.
	Ended []kafka.TopicIDPartition
	// Clear are other entries of the balancer's state that have served their purpose.
	Clear []metadata.BalancerEntry
	// Unregister is an empty node that has left, or -1.
	Unregister int32
	// NearlyFull are the nodes that new partitions should avoid.
	NearlyFull []int32
	Room       mirrors.Room
	// WithoutHistory are the replicas that hold much less than their leaders, because they began after the remote part.
	WithoutHistory map[kafka.TopicIDPartition][]int32
}

// Step is a move of a partition. For a cancellation, its Reason says why.
type Step struct {
	Key kafka.TopicIDPartition
	balance.Move
}

// Balanced is the reply to a Balancing: the steps that have taken effect.
type Balanced struct{ Started, Cancelled []Step }

// ApplyBalancing carries out what is still valid of a round.
func (m *Manager) ApplyBalancing(b *Balancing) Decision {
	done := &Balanced{}
	d := Decision{Atomic: true, Reply: done}
	m.balancing.nearlyFull = b.NearlyFull
	m.balancing.room = b.Room
	m.balancing.withoutHistory = b.WithoutHistory
	seen := metadata.BalancerOf(b.Seen)
	stored := m.balancing.stored()
	// If an operator has changed a request or a default since the round was planned, none of it is carried out. That change starts another
	// round.
	if !seen.SameRequests(stored) || !metadata.SameDefaults(b.Seen, m.image) {
		return d
	}
	// current reports whether a partition, and what is stored for its topic, are still as the round saw them.
	current := func(k kafka.TopicIDPartition) bool {
		was := b.Seen.Partition(k.TopicID, k.Partition)
		is := m.image.Partition(k.TopicID, k.Partition)
		return was != nil && is != nil && was.PartitionEpoch == is.PartitionEpoch && seen.SameTopic(stored, k.TopicID)
	}
	for _, k := range b.Ended {
		d.Records = append(d.Records, m.endMove(k)...)
	}
	for _, s := range b.Cancel {
		if records := m.cancelMove(s.Key); records != nil && current(s.Key) {
			m.logger.Warn("the balancer is cancelling a move", "topic", s.Topic, "partition", s.Partition, "to", s.To, "why", s.Reason)
			d.Records = append(d.Records, records...)
			done.Cancelled = append(done.Cancelled, s)
		}
	}
	for _, s := range b.Start {
		if !current(s.Key) {
			continue
		}
		if records := m.startMove(s); records != nil {
			m.logger.Info("the balancer is starting a move", "topic", s.Topic, "partition", s.Partition, "from", s.From, "to", s.To,
				"goal", s.Goal, "bytes", s.Bytes, "why", s.Reason)
			d.Records = append(d.Records, records...)
			done.Started = append(done.Started, s)
		}
	}
	d.Records = append(d.Records, m.balancing.refillAfterRebuild(done.Started)...)
	for _, entry := range b.Clear {
		if seen.SameAround(stored, entry) {
			d.Records = append(d.Records, entry.Removal())
		}
	}
	// This comes last, because the round may also have found the target reached.
	d.Records = append(d.Records, m.balancing.keepFactors(done.Started)...)
	d.Records = append(d.Records, m.unregisterLeft(b.Unregister)...)
	return d
}

// startMove returns the records of an ordinary reassignment and of its mark, or nil if it must not start.
func (m *Manager) startMove(s Step) []metarecord.Record {
	c := m.activeChange(m.image.Topic(s.Key.TopicID), s.Key.Partition)
	target, copies := s.Target()
	if leaderless(c.was) || c.was.IsReassigning() || !slices.Equal(c.was.Replicas, s.From) {
		return nil
	}
	mark := balance.Mark{To: s.To, Dir: s.Dir, Goal: s.Goal, Urgency: s.Urgency, Reason: s.Reason, StartedMs: m.now.UnixMilli()}
	if s.Dir != nil { // The replica stays on its node.
		if !m.isActive(target) {
			return nil
		}
		return []metarecord.Record{metadata.MoveRecord(s.Key, &mark)}
	}
	// The argument true lets the move change the number of replicas.
	if c.beginReassignment(s.To, true, planner.ForMove()) != nil {
		return nil
	}
	// A move that copies nothing has no replica to wait for, so it asks at once for the election of its preferred leader.
	if !copies {
		c.election = electPreferred
	}
	r := c.record()
	// Only a reassignment that is still running after this record needs a mark. One that ends at once removes the mark of an earlier move.
	switch marked := m.balancing.stored().Has(metadata.MoveEntry(s.Key)); {
	case r == nil:
		return nil
	case len(c.adding)+len(c.removing) > 0:
		return []metarecord.Record{metadata.MoveRecord(s.Key, &mark), r}
	case marked:
		return []metarecord.Record{metadata.MoveEntry(s.Key).Removal(), r}
	}
	return []metarecord.Record{r}
}

// cancelMove returns the records that take a move of the balancer back, or nil if there is none or that would cost the leader.
func (m *Manager) cancelMove(k kafka.TopicIDPartition) []metarecord.Record {
	mark := metadata.BalancerMove(m.image, k)
	if mark == nil {
		return nil
	}
	records := []metarecord.Record{metadata.MoveEntry(k).Removal()}
	if mark.Dir != nil {
		return records
	}
	c := m.activeChange(m.image.Topic(k.TopicID), k.Partition)
	if leaderless(c.was) || cancelReassignment(c, "", false) != nil {
		return nil
	}
	return append(records, c.record())
}

// endMove removes a mark that no longer applies. If its move has arrived, the leader that the plan chose is elected.
func (m *Manager) endMove(k kafka.TopicIDPartition) []metarecord.Record {
	if !m.balancing.stored().Has(metadata.MoveEntry(k)) || metadata.BalancerMove(m.image, k) != nil {
		return nil
	}
	records := []metarecord.Record{metadata.MoveEntry(k).Removal()}
	mark := m.balancing.stored().StoredMove(k)
	p := m.image.Partition(k.TopicID, k.Partition)
	if mark == nil || p == nil || mark.Dir != nil || leaderless(p) || !slices.Equal(mark.To, p.Replicas) {
		return records
	}
	r, _ := m.electLeader(m.image.Topic(k.TopicID).Name, k.Partition, electPreferred) // If it cannot lead yet, BalanceLeaders follows up.
	return appendRecord(records, r)
}

// refillAfterRebuild marks a dead node as filling when its replicas are being rebuilt on other nodes. If it returns, the balancer then
// gives it its share of the replicas again.
func (b *balancing) refillAfterRebuild(started []Step) (records []metarecord.Record) {
	var marked []int32
	for _, s := range started {
		node, _ := s.Source()
		broker := b.image.Broker(node)
		rebuilt := s.Goal == balance.Rebuild && broker != nil && broker.Fenced
		if rebuilt && !b.stored().Has(metadata.Filling.Entry(node)) && !slices.Contains(marked, node) {
			marked = append(marked, node)
			records = append(records, metadata.Filling.Record(node))
		}
	}
	return records
}

// keepFactors stores the replication factor of each topic from which a rebuild has only removed a lost replica. A later move then adds a
// replica to reach that factor again.
func (b *balancing) keepFactors(started []Step) (records []metarecord.Record) {
	for _, s := range started {
		if topic := s.Key.TopicID; s.Goal == balance.Rebuild && len(s.To) < len(s.From) {
			records = append(records, metadata.TargetRecord(topic, len(s.From)), metadata.RebuildingRecord(topic))
		}
	}
	return records
}

// unregisterLeft unregisters a draining node, if it is still stopped and empty.
func (m *Manager) unregisterLeft(node int32) []metarecord.Record {
	b := m.image.Broker(node)
	stopped := b != nil && b.Fenced && !m.holdsID(metadata.StorageNode(node), b.Epoch)
	if !stopped || !m.balancing.isDraining(node) || m.balancing.held[node].Replicas > 0 {
		return nil
	}
	m.logger.Info("unregistering a storage node that has left", "node", node)
	return append(m.UnregisterBroker(&kmsg.UnregisterBrokerRequest{BrokerID: node}).Records, metadata.Leaving.Entry(node).Removal())
}
