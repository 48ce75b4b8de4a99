package rules

import (
	"maps"
	"slices"
	"strconv"
	"strings"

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

// This file stores what operators ask of the balancer, directly or by placing replicas themselves.

// balancing is what placement and the balancer's rules know: the marks in the image, and what the nodes hold.
type balancing struct {
	image *metadata.Image
	held  map[int32]planner.Holding
	// nearlyFull are the nodes that the balancer last found short of space.
	nearlyFull []int32
	// room and withoutHistory are those of the last round's Balancing.
	room           Room
	withoutHistory map[kafka.TopicIDPartition][]int32
}

// state returns an entry of the balancer's state.
func (b *balancing) state(resource, key string) (string, bool) {
	value, ok := b.image.Config(metadata.ResourceBalancer, resource)[key]
	return value, ok
}

func (b *balancing) isMarked(prefix string, node int32) bool {
	_, marked := b.state(balance.ClusterResource, balance.NodeKey(prefix, node))
	return marked
}

func (b *balancing) isDraining(node int32) bool { return b.isMarked(balance.LeavingPrefix, node) }

// ChangeBalancer stores a change that the planner has found possible. Only a gateway asks, in its own name.
func (m *Manager) ChangeBalancer(c *balance.Change) (Decision, error) {
	records, err := m.topicRequests(c)
	if err != nil {
		return Decision{}, err
	}
	demotions := m.demotionRecords(c)
	records = append(records, demotions...)
	for _, node := range c.Drain {
		by, isDraining := metadata.LeavingBy(m.image, node)
		if c.Overrides(by, isDraining) && (m.image.Broker(node) != nil || m.balancing.held[node].Replicas > 0) {
			records = append(records, nodeRecord(balance.LeavingPrefix, node, &c.By), nodeRecord(balance.FillingPrefix, node, nil))
		}
	}
	for _, node := range c.Undrain {
		if by, isDraining := metadata.LeavingBy(m.image, node); isDraining && c.Overrides(by, isDraining) {
			records = append(records, nodeRecord(balance.LeavingPrefix, node, nil), nodeRecord(balance.FillingPrefix, node, new("")))
		}
	}
	flag := func(key string, on *bool, value string) {
		if on != nil && *on {
			records = append(records, stateRecord(balance.ClusterResource, key, &value))
		} else if on != nil {
			records = append(records, stateRecord(balance.ClusterResource, key, nil))
		}
	}
	flag(balance.PausedKey, c.Pause, "")
	flag(balance.AskedKey, c.Balance, strings.Join(c.Topics, ","))
	return Decision{Records: slices.DeleteFunc(records, m.balancing.isStored), Atomic: true}, nil
}

// isStored reports whether a record of the balancer's state would change nothing.
func (b *balancing) isStored(record metarecord.Record) bool {
	r := record.(*metarecord.ConfigRecord)
	value, ok := b.state(r.ResourceName, r.Name)
	return ok == (r.Value != nil) && (!ok || value == *r.Value)
}

func (m *Manager) topicRequests(c *balance.Change) (records []metarecord.Record, _ error) {
	for _, name := range slices.Concat(slices.Collect(maps.Keys(c.Replicas)), c.Release) {
		if m.image.TopicByName(name) == nil {
			return nil, errcode.UnknownTopicOrPartition.Errorf("there is no topic %.249q", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Replicas)) {
		t := m.image.TopicByName(name)
		factor := c.Replicas[name]
		var value *string
		if factor > 0 {
			if err := m.checkTopicChange(ownRequest(), t, 0, func(t *topicpolicy.Topic) { t.Replicas = factor }); err != nil {
				return nil, err
			}
			value = new(strconv.Itoa(factor))
		}
		records = append(records, stateRecord(t.ID.String(), balance.ReplicasKey, value))
	}
	for _, name := range c.Release {
		records = append(records, stateRecord(m.image.TopicByName(name).ID.String(), balance.ManualKey, nil))
	}
	if c.ReleaseAll {
		for _, resource := range m.image.ConfigResources(metadata.ResourceBalancer) {
			records = append(records, stateRecord(resource, balance.ManualKey, nil))
		}
	}
	return records, nil
}

// replicationFactor is how many replicas a topic's new partitions get.
func (b *balancing) replicationFactor(t *metadata.Topic) int16 {
	text, _ := b.state(t.ID.String(), balance.ReplicasKey)
	if target, err := strconv.ParseInt(text, 10, 16); err == nil {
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
		before, _ := b.state(topic.String(), balance.ManualKey)
		flags := balance.PartitionSet(before).Flags(size)
		for _, k := range placed[:end] {
			flags[k.Partition] = true
		}
		records = append(records, stateRecord(topic.String(), balance.ManualKey, new(string(balance.SetOf(flags)))))
		placed = placed[end:]
	}
	return slices.DeleteFunc(records, b.isStored)
}

// disown removes the balancer's marks from partitions whose reassignments a client has replaced.
func (b *balancing) disown(placed placedManually) (records []metarecord.Record) {
	for _, k := range placed {
		records = append(records, markRecord(k, nil))
	}
	return slices.DeleteFunc(records, b.isStored)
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
