package assignor

import (
	"cmp"
	"slices"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// Simple is the name of the assignor of share groups.
const Simple = "simple"

// AssignShared assigns the given partitions to the members of a share group. Topics with the same subscribers are spread
// together: every subscriber gets at least one partition, and their loads differ by at most one, both in all and for each topic.
// Within those bounds members keep what they have.
//
// The balance within each topic lets one busy topic occupy as many members as it can. Members share a partition only if such topics have
// fewer partitions than subscribers.
func AssignShared(members []Member, assignable Partitions) map[string]Partitions {
	var pools []*pool
	bySubscribers := map[string]*pool{}
	for _, topic := range SortedTopics(assignable) {
		p := &pool{}
		key := make([]byte, len(members))
		for i := range members {
			if _, ok := members[i].Topics[topic]; ok {
				p.members = append(p.members, &members[i])
				key[i] = 1
			}
		}
		if known := bySubscribers[string(key)]; known != nil {
			p = known
		} else if len(p.members) > 0 {
			pools = append(pools, p)
			bySubscribers[string(key)] = p
		}
		p.topics = append(p.topics, sharedTopic{id: topic, partitions: assignable[topic]})
		p.partitions += len(assignable[topic])
	}
	out := make(map[string]Partitions, len(members))
	for _, m := range members {
		out[m.ID] = Partitions{}
	}
	for _, p := range pools {
		p.setQuotas()
		for _, t := range p.topics {
			for i, holders := range p.spread(t) {
				for _, m := range holders {
					to := out[p.members[m].ID]
					to[t.id] = append(to[t.id], t.partitions[i])
				}
			}
		}
	}
	return out
}

// pool is the topics that have the same subscribers. Members are their indexes in it.
type pool struct {
	members    []*Member
	topics     []sharedTopic
	partitions int
}

// sharedTopic is a topic of which each member gets quota partitions, and those that are marked in extra one more.
type sharedTopic struct {
	id         uuid.UUID
	partitions []int32
	quota      int
	extra      []bool
}

// sharing is how many members get each partition: the fewest that leave no member idle.
func (p *pool) sharing() int { return (len(p.members) + p.partitions - 1) / p.partitions }

// setQuotas decides how many partitions of each topic each member gets. A topic's partitions, counted once for each member that shares
// them, are divided evenly. Those that remain are extras: with 7 partitions and 3 members, the quota is 2 and one member gets an extra.
func (p *pool) setQuotas() {
	// extras lists for each member the topics of which it gets one more, and left counts those that nobody gets yet.
	extras := make([][]*sharedTopic, len(p.members))
	left := make([]int, len(p.topics))
	var takers []int
	// deal gives the remaining extras of topic i to eligible members, first to those that have the fewest.
	deal := func(i int, eligible func(m int) bool) {
		if left[i] == 0 {
			return
		}
		t := &p.topics[i]
		takers = takers[:0]
		for m := range p.members {
			if eligible(m) {
				takers = append(takers, m)
			}
		}
		slices.SortStableFunc(takers, func(a, b int) int { return cmp.Compare(len(extras[a]), len(extras[b])) })
		for _, m := range takers[:min(left[i], len(takers))] {
			t.extra[m] = true
			extras[m] = append(extras[m], t)
			left[i]--
		}
	}
	// Members that have more than the quota come first, in all topics.
	for i := range p.topics {
		t := &p.topics[i]
		slots := p.sharing() * len(t.partitions)
		t.quota = slots / len(p.members)
		t.extra = make([]bool, len(p.members))
		left[i] = slots % len(p.members)
		deal(i, func(m int) bool { return len(p.members[m].Target[t.id]) > t.quota })
	}
	for i, t := range p.topics {
		deal(i, func(m int) bool { return !t.extra[m] })
	}
	level(extras)
}

// level moves extra partitions from the member with the most to the one with the fewest, until they are at most one apart.
func level(extras [][]*sharedTopic) {
	for {
		from := 0
		to := 0
		for m := range extras {
			if len(extras[m]) > len(extras[from]) {
				from = m
			}
			if len(extras[m]) < len(extras[to]) {
				to = m
			}
		}
		if len(extras[from])-len(extras[to]) <= 1 {
			return
		}
		// The longer list has a topic that the shorter one lacks. Those at its end are the ones that the member does not have yet.
		i := len(extras[from]) - 1
		for extras[from][i].extra[to] {
			i--
		}
		t := extras[from][i]
		t.extra[from] = false
		t.extra[to] = true
		extras[from] = slices.Delete(extras[from], i, i+1)
		extras[to] = append(extras[to], t)
	}
}

// spread returns for each partition of a topic the members that share it.
func (p *pool) spread(t sharedTopic) [][]int {
	sharing := p.sharing()
	holders := make([][]int, len(t.partitions))
	lacks := make([]int, len(p.members))
	offer := func(i, m int) {
		if lacks[m] > 0 && len(holders[i]) < sharing && !slices.Contains(holders[i], m) {
			holders[i] = append(holders[i], m)
			lacks[m]--
		}
	}
	for m, member := range p.members {
		lacks[m] = t.quota
		if t.extra[m] {
			lacks[m]++
		}
		for _, had := range member.Target[t.id] {
			if i, ok := slices.BinarySearch(t.partitions, had); ok {
				offer(i, m)
			}
		}
	}
	for m := range p.members {
		for i := 0; i < len(holders) && lacks[m] > 0; i++ {
			offer(i, m)
		}
		if lacks[m] > 0 {
			exchange(holders, m)
		}
	}
	return holders
}

// exchange gives a member its second partition when only its first has room: a holder of another one moves there. Where partitions
// are shared nobody gets more than two, and a full partition has a holder that one with room lacks.
func exchange(holders [][]int, m int) {
	first := slices.IndexFunc(holders, func(list []int) bool { return slices.Contains(list, m) })
	second := holders[(first+1)%len(holders)]
	i := slices.IndexFunc(second, func(other int) bool { return !slices.Contains(holders[first], other) })
	holders[first] = append(holders[first], second[i])
	second[i] = m
}
