package metadata

import (
	"reflect"
	"slices"
)

// Diff returns the delta between two images that need not be derived from one another: an image and a snapshot, or the
// empty image and the current one for a late subscriber. The delta's image equals after, and shares unchanged parts with
// before.
func Diff(before, after *Image) *Delta {
	d := NewDelta(after)
	d.base = before
	d.diffTopics()
	n := d.next
	n.brokers = share(before.brokers, n.brokers, func(list []*Broker, b *Broker) (int, bool) { return searchBroker(list, b.ID) })
	n.services = share(before.services, n.services, func(list []*Service, s *Service) (int, bool) {
		return searchService(list, ServiceID{s.Kind, s.ID})
	})
	n.controllers = share(before.controllers, n.controllers, func(list []*Controller, c *Controller) (int, bool) {
		return searchController(list, c.ID)
	})
	touchAll(&d.configs, before.configs)
	touchAll(&d.quotas, before.quotas)
	shareValues(before.acls, &d.acls)
	shareValues(before.scram, &d.scram)
	shareValues(before.tokens, &d.tokens)
	d.Image()
	return d
}

func (d *Delta) diffTopics() {
	for t := range d.topics.values {
		if old := d.base.Topic(t.ID); old != nil {
			d.topics.set(t.ID, shareTopic(old, t))
		}
	}
	touchAll(&d.topics, d.base.topics)
}

// shareTopic returns a topic equal to after with as many parts of before as possible.
func shareTopic(before, after *Topic) *Topic {
	if before == after {
		return before
	}
	n := &Topic{ID: after.ID, Name: after.Name, Partitions: slices.Clone(after.Partitions)}
	same := before.Name == after.Name && len(before.Partitions) == len(after.Partitions)
	for i, p := range n.Partitions {
		old := before.partition(int32(i))
		if old != nil && old.equal(p) {
			n.Partitions[i] = old
		} else {
			same = false
		}
	}
	if same {
		return before
	}
	return n
}

func (p *Partition) equal(q *Partition) bool {
	return p == q || p.Leader == q.Leader && p.LeaderEpoch == q.LeaderEpoch && p.PartitionEpoch == q.PartitionEpoch &&
		p.RecoveringUnclean == q.RecoveringUnclean &&
		slices.Equal(p.Replicas, q.Replicas) && slices.Equal(p.ISR, q.ISR) &&
		slices.Equal(p.AddingReplicas, q.AddingReplicas) && slices.Equal(p.RemovingReplicas, q.RemovingReplicas) &&
		slices.Equal(p.ELR, q.ELR) && slices.Equal(p.LastKnownELR, q.LastKnownELR) &&
		slices.Equal(p.Directories, q.Directories)
}

// share replaces each element of after with its equal from before, if there is one.
func share[T any](before, after []*T, search func([]*T, *T) (int, bool)) []*T {
	after = slices.Clone(after)
	for i, e := range after {
		if at, ok := search(before, e); ok && reflect.DeepEqual(before[at], e) {
			after[i] = before[at]
		}
	}
	return after
}

// touchAll counts the keys of both maps as touched. Nothing may be set afterwards.
func touchAll[K comparable, V any](e *shardMapEditor[K, V], before shardMap[K, V]) {
	e.touched = make(map[K]bool, e.size)
	for _, m := range []shardMap[K, V]{before, e.shardMap} {
		for k := range m.all() {
			e.touched[k] = true
		}
	}
}

// shareValues replaces each value that has an equal one in before by that one, and touches the keys of both maps.
func shareValues[K comparable, T any](before shardMap[K, *T], after *shardMapEditor[K, *T]) {
	for k, old := range before.all() {
		if v := after.get(k); old != v && reflect.DeepEqual(old, v) {
			after.set(k, old)
		}
	}
	touchAll(after, before)
}
