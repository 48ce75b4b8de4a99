package rules

import (
	"cmp"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// placer spreads the replicas of new partitions over racks and nodes, as Kafka does: replicas are assigned round-robin
// across racks and across each rack's nodes, each from a random start that advances by one with every partition. A leader is
// always an unfenced node; a fenced one is taken only when its rack has no other left. After as many partitions as there are
// nodes everything is shuffled, so that the same pairs do not keep recurring.
type placer struct {
	random   Random
	racks    []*rack
	total    int
	unfenced int
	// draining counts the nodes that are left out because they are being drained.
	draining int
	// round counts the partitions since the last shuffle, first is the rack of the next leader.
	round, first int
}

type rack struct {
	// name is nil for the nodes without a rack.
	name             *string
	unfenced, fenced ring
}

// next returns a node that was not given in this round yet, an unfenced one first; -1 when there is none.
func (r *rack) next(round int) int32 {
	if n := r.unfenced.next(round); n >= 0 {
		return n
	}
	return r.fenced.next(round)
}

// ring returns its nodes one after the other, each once in a round, and starts each round one further.
type ring struct {
	nodes        []int32
	round        int
	given, start int
}

func (r *ring) next(round int) int32 {
	if len(r.nodes) == 0 {
		return -1
	}
	if r.round != round {
		r.round = round
		r.given = 0
		r.start = (r.start + 1) % len(r.nodes)
	}
	if r.given >= len(r.nodes) {
		return -1
	}
	n := r.nodes[(r.given+r.start)%len(r.nodes)]
	r.given++
	return n
}

func (r *ring) begin(random Random) {
	if len(r.nodes) > 0 {
		slices.Sort(r.nodes)
		r.start = random.IntN(len(r.nodes))
	}
}

func (r *ring) shuffle(random Random) {
	random.Shuffle(len(r.nodes), func(i, j int) { r.nodes[i], r.nodes[j] = r.nodes[j], r.nodes[i] })
}

// takers returns the nodes that can take the replicas of new partitions. Those that are nearly full are left out if that costs the
// partitions neither a live replica nor a rack.
func (m *Manager) takers(replicationFactor int16) []*metadata.Broker {
	all := slices.DeleteFunc(slices.Clone(m.image.Brokers()), func(b *metadata.Broker) bool {
		return m.isLeaving(b) || !hasUncordonedDirectory(b) || m.balancing.isMarked(balance.LeavingPrefix, b.ID)
	})
	roomy := slices.DeleteFunc(slices.Clone(all), func(b *metadata.Broker) bool { return slices.Contains(m.balancing.nearlyFull, b.ID) })
	offer := func(nodes []*metadata.Broker) (live, racks int) {
		seen := map[string]bool{}
		for _, b := range nodes {
			if !b.Fenced {
				live = live + 1
				seen[b.Zone()] = true
			}
		}
		return live, min(len(seen), int(replicationFactor))
	}
	_, racks := offer(all)
	if live, roomyRacks := offer(roomy); live >= int(replicationFactor) && roomyRacks == racks {
		return roomy
	}
	return all
}

// newPlacer creates a placer over the nodes that can take replicas.
func (m *Manager) newPlacer(replicationFactor int16) *placer {
	p := &placer{random: m.random}
	for _, b := range m.takers(replicationFactor) {
		r := p.rackOf(b.Rack)
		if b.Fenced {
			r.fenced.nodes = append(r.fenced.nodes, b.ID)
		} else {
			r.unfenced.nodes = append(r.unfenced.nodes, b.ID)
			p.unfenced++
		}
		p.total++
	}
	for _, b := range m.image.Brokers() {
		p.draining += btoi(m.balancing.isMarked(balance.LeavingPrefix, b.ID))
	}
	slices.SortFunc(p.racks, func(a, b *rack) int {
		if a.name == nil || b.name == nil {
			return cmp.Compare(btoi(a.name != nil), btoi(b.name != nil))
		}
		return cmp.Compare(*a.name, *b.name)
	})
	for _, r := range p.racks {
		r.unfenced.begin(p.random)
		r.fenced.begin(p.random)
	}
	if len(p.racks) > 0 {
		p.first = p.random.IntN(len(p.racks))
	}
	p.beginWithEmptiest(m.balancing.held)
	return p
}

// beginWithEmptiest orders the first round, which is all that a small topic uses. Equals keep their random order. Racks are compared
// by leaders alone, because a rack with few nodes has more replicas on each whatever is done.
func (p *placer) beginWithEmptiest(held map[int32]holding) {
	fewestLeaders := map[*rack]int{}
	for _, r := range p.racks {
		ring := &r.unfenced
		ring.nodes = slices.Concat(ring.nodes[ring.start:], ring.nodes[:ring.start])
		ring.start = 0
		slices.SortStableFunc(ring.nodes, func(a, b int32) int {
			return held[a].replicas + 2*held[a].leaders - held[b].replicas - 2*held[b].leaders
		})
		if len(ring.nodes) > 0 {
			fewestLeaders[r] = held[ring.nodes[0]].leaders
		}
	}
	p.racks = slices.Concat(p.racks[p.first:], p.racks[:p.first])
	p.first = 0
	slices.SortStableFunc(p.racks, func(a, b *rack) int { return fewestLeaders[a] - fewestLeaders[b] })
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (p *placer) rackOf(name *string) *rack {
	for _, r := range p.racks {
		if r.name == name || r.name != nil && name != nil && *r.name == *name {
			return r
		}
	}
	r := &rack{name: name}
	p.racks = append(p.racks, r)
	return r
}

// check reports whether partitions with so many replicas can be placed at all.
func (p *placer) check(replicationFactor int16) error {
	switch {
	case replicationFactor <= 0:
		return errcode.InvalidReplicationFactor.Errorf("Invalid replication factor %d: the replication factor must be positive.",
			replicationFactor)
	case int(replicationFactor) > p.total && p.draining > 0:
		return errcode.InvalidReplicationFactor.Errorf("The target replication factor of %d cannot be reached because only %d "+
			"broker(s) take replicas, and %d are being drained.", replicationFactor, p.total, p.draining)
	case p.unfenced == 0:
		return errcode.InvalidReplicationFactor.Errorf("All brokers are currently fenced, or have all their log directories cordoned.")
	case int(replicationFactor) > p.total:
		return errcode.InvalidReplicationFactor.Errorf("The target replication factor of %d cannot be reached because only %d "+
			"broker(s) are registered or some brokers have all their log directories cordoned.", replicationFactor, p.total)
	}
	return nil
}

// place returns the replicas of one more partition, its preferred leader first. check must have allowed it.
func (p *placer) place(replicationFactor int16) []int32 {
	if p.round == p.unfenced && p.unfenced > 1 {
		p.shuffle()
	}
	if p.first == len(p.racks) {
		p.first = 0
	}
	replicas := make([]int32, 0, replicationFactor)
	leaderRack := p.first
	for {
		if n := p.racks[leaderRack].unfenced.next(p.round); n >= 0 {
			replicas = append(replicas, n)
			break
		}
		leaderRack = (leaderRack + 1) % len(p.racks)
	}
	for at := p.first; len(replicas) < int(replicationFactor); at = (at + 1) % len(p.racks) {
		if at == leaderRack {
			leaderRack = -1 // Reuse the leader's rack only after all other racks.
			continue
		}
		if n := p.racks[at].next(p.round); n >= 0 {
			replicas = append(replicas, n)
		}
	}
	p.round++
	p.first++
	return replicas
}

func (p *placer) shuffle() {
	p.random.Shuffle(len(p.racks), func(i, j int) { p.racks[i], p.racks[j] = p.racks[j], p.racks[i] })
	for _, r := range p.racks {
		r.unfenced.shuffle(p.random)
		r.fenced.shuffle(p.random)
	}
	p.round = 0
}

// hasUncordonedDirectory reports whether a node takes new replicas.
func hasUncordonedDirectory(b *metadata.Broker) bool {
	if len(b.Directories) == 0 {
		return true
	}
	return slices.ContainsFunc(b.Directories, func(d uuid.UUID) bool { return !slices.Contains(b.CordonedDirectories, d) })
}

// defaultDirectory is where a node will keep a new replica: known only if it has just one directory.
func (m *Manager) defaultDirectory(node int32) uuid.UUID {
	b := m.image.Broker(node)
	switch {
	case b == nil:
		return uuid.UnassignedDir
	case len(b.Directories) == 0:
		return uuid.MigratingDir
	case len(b.Directories) == 1:
		return b.Directories[0]
	}
	return uuid.UnassignedDir
}

// hasOnlineDirectory reports whether a node has a directory; one that is not known is taken to be there.
func (m *Manager) hasOnlineDirectory(node int32, dir uuid.UUID) bool {
	b := m.image.Broker(node)
	switch {
	case b == nil:
		return false
	case dir == uuid.UnassignedDir || dir == uuid.MigratingDir:
		return true
	case dir == uuid.LostDir:
		return false
	}
	return len(b.Directories) == 0 || slices.Contains(b.Directories, dir)
}

// isActive reports whether a node can take part in an ISR.
func (m *Manager) isActive(node int32) bool {
	b := m.image.Broker(node)
	return b != nil && !b.Fenced && !b.InControlledShutdown
}
