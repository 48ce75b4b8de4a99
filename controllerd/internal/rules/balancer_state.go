package rules

import (
	"maps"
	"math"
	"slices"

	"chancery.example/chancery.git/controllerd/internal/mirrors"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// This file stores what operators ask of the balancer: to drain a node (it is then leaving), to take that back (it is then filling, until
// it has its share of the replicas), to pause, to balance, or to change a topic's replication factor. An operator who places replicas by
// hand also asks for something: such partitions are pinned, so that the balancer does not undo the placement, until they are released.

// balancing is what placement and the balancer's rules know: the marks in the image, and what the nodes hold.
type balancing struct {
	image *metadata.Image
	// held counts the replicas of each node, and the partitions whose preferred leader it is.
	held map[int32]planner.Holding
	// nearlyFull are the nodes that the balancer last found short of space.
	nearlyFull []int32
	// room and withoutHistory are those of the last round's Balancing.
	room           mirrors.Room
	withoutHistory map[kafka.TopicIDPartition][]int32
}

func (b *balancing) stored() metadata.BalancerState { return metadata.BalancerOf(b.image) }

func (b *balancing) isDraining(node int32) bool { return b.stored().Has(metadata.Leaving.Entry(node)) }

// ChangeBalancer stores a change that the planner has found possible. Only a gateway asks, in its own name.
func (m *Manager) ChangeBalancer(c *balance.Change) (Decision, error) {
	records, err := m.topicRequests(c)
	if err != nil {
		return Decision{}, err
	}
	ofDirs, err := m.givenUpRecords(c)
	if err != nil {
		return Decision{}, err
	}
	records = append(records, m.demotionRecords(c)...)
	for _, node := range c.Drain {
		by, isDraining := metadata.LeavingBy(m.image, node)
		if c.Overrides(by, isDraining) && (m.image.Broker(node) != nil || m.balancing.held[node].Replicas > 0) {
			records = append(records, metadata.LeavingRecord(node, c.By), metadata.Filling.Entry(node).Removal())
		}
	}
	for _, node := range c.Undrain {
		if by, isDraining := metadata.LeavingBy(m.image, node); isDraining && c.Overrides(by, isDraining) {
			records = append(records, metadata.Leaving.Entry(node).Removal(), metadata.Filling.Record(node))
		}
	}
	turn := func(on *bool, entry metadata.BalancerEntry, record metarecord.Record) {
		if on != nil && *on {
			records = append(records, record)
		} else if on != nil {
			records = append(records, entry.Removal())
		}
	}
	turn(c.Pause, metadata.PauseEntry(), metadata.PauseRecord())
	turn(c.Balance, metadata.AskedEntry(), metadata.AskedRecord(c.Topics))
	records = slices.DeleteFunc(records, m.balancing.stored().IsStored)
	return Decision{Records: append(records, ofDirs...), Atomic: true}, nil
}

// topicRequests returns the records for a change's replication factors and released pins. A factor of 0 withdraws the request for one.
func (m *Manager) topicRequests(c *balance.Change) (records []metarecord.Record, _ error) {
	for _, name := range slices.Concat(slices.Collect(maps.Keys(c.Replicas)), c.Release) {
		if m.image.TopicByName(name) == nil {
			return nil, errcode.UnknownTopicOrPartition.Errorf("there is no topic %.249q", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Replicas)) {
		t := m.image.TopicByName(name)
		factor := c.Replicas[name]
		if factor <= 0 {
			records = append(records, metadata.TargetEntry(t.ID).Removal())
			continue
		}
		if err := m.checkTopicChange(ownRequest(), t, 0, func(t *topicpolicy.Topic) { t.Replicas = factor }); err != nil {
			return nil, err
		}
		records = append(records, metadata.TargetRecord(t.ID, factor))
	}
	for _, name := range c.Release {
		records = append(records, metadata.PinsEntry(m.image.TopicByName(name).ID).Removal())
	}
	if c.ReleaseAll {
		for _, id := range m.balancing.stored().Topics() {
			records = append(records, metadata.PinsEntry(id).Removal())
		}
	}
	return records, nil
}

// replicationFactor is how many replicas a topic's new partitions get.
func (b *balancing) replicationFactor(t *metadata.Topic) int16 {
	if target := b.stored().Topic(t.ID).TargetReplicas; target > 0 && target <= math.MaxInt16 {
		return int16(target)
	}
	return int16(len(t.Partitions[0].SettledReplicas()))
}

// placedManually collects the partitions whose replicas a request has chosen.
type placedManually []kafka.TopicIDPartition

func (p *placedManually) add(topic uuid.UUID, first, count int) {
	for i := range count {
		*p = append(*p, kafka.TopicIDPartition{TopicID: topic, Partition: int32(first + i)})
	}
}

// pin returns the records that keep the balancer from undoing manual placements. Tenants cannot pin, because the placement of
// replicas is the operator's business.
func (b *balancing) pin(placed placedManually, caller tenant.Prefix) (records []metarecord.Record) {
	if caller != "" {
		return nil
	}
	slices.SortFunc(placed, comparePartitions)
	for len(placed) > 0 {
		topic := placed[0].TopicID
		end := slices.IndexFunc(placed, func(k kafka.TopicIDPartition) bool { return k.TopicID != topic })
		if end < 0 {
			end = len(placed)
		}
		size := int(placed[end-1].Partition) + 1
		if t := b.image.Topic(topic); t != nil {
			size = max(size, len(t.Partitions))
		}
		flags := b.stored().Topic(topic).Pins.Flags(size)
		for _, k := range placed[:end] {
			flags[k.Partition] = true
		}
		records = append(records, metadata.PinsRecord(topic, balance.SetOf(flags)))
		placed = placed[end:]
	}
	return slices.DeleteFunc(records, b.stored().IsStored)
}

// disown removes the balancer's marks from partitions whose reassignments a client has replaced.
func (b *balancing) disown(placed placedManually) (records []metarecord.Record) {
	for _, k := range placed {
		records = append(records, metadata.MoveEntry(k).Removal())
	}
	return slices.DeleteFunc(records, b.stored().IsStored)
}

// countHeld adds a partition, which may be nil, to its nodes' holdings, or with -1 takes it off.
func (b *balancing) countHeld(p *metadata.Partition, sign int) {
	if p == nil {
		return
	}
	for i, node := range p.Replicas {
		h := b.held[node]
		h.Replicas += sign
		if i == 0 {
			h.Leaders += sign
		}
		b.held[node] = h
	}
}
