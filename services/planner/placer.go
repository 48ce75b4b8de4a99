package planner

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// Random is the source of the choices in replica placement; *rand.Rand implements it.
type Random interface {
	IntN(n int) int
	Shuffle(n int, swap func(i, j int))
}

// Holding is what a node holds. Leaders are the preferred ones.
type Holding struct{ Replicas, Leaders int }

// Placement is the input of a Placer.
type Placement struct {
	Topic             *Topic
	ReplicationFactor int16
	// Nodes are the registered ones.
	Nodes []Node
	Held  map[int32]Holding
	// NearlyFull are the nodes that are short of space.
	NearlyFull []int32
}

// Placer spreads the replicas of new partitions over racks and nodes, as Kafka does: replicas are assigned round-robin
// across racks and across each rack's nodes, each from a random start that advances by one with every partition. A leader is
// always an unfenced node; a fenced one is taken only when its rack has no other left. After as many partitions as there are
// nodes everything is shuffled, so that the same pairs do not keep recurring.
type Placer struct {
	random   Random
	factor   int
	racks    []*rack
	unfenced int
	// round counts the partitions since the last shuffle, first is the rack of the next leader.
	round, first int
}

type rack struct {
	name             string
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

// NewPlacer returns a placer, or why partitions with so many replicas cannot be placed.
func NewPlacer(in *Placement, random Random) (*Placer, error) {
	p := &Placer{random: random, factor: int(in.ReplicationFactor)}
	nodes := in.preferRoomy(in.eligible())
	for _, n := range nodes {
		r := p.rackOf(n.Rack)
		if n.Down {
			r.fenced.nodes = append(r.fenced.nodes, n.ID)
		} else {
			r.unfenced.nodes = append(r.unfenced.nodes, n.ID)
			p.unfenced++
		}
	}
	if err := in.checkEnough(len(nodes), p.unfenced); err != nil {
		return nil, in.namePool(err)
	}
	slices.SortFunc(p.racks, func(a, b *rack) int { return strings.Compare(a.name, b.name) })
	for _, r := range p.racks {
		r.unfenced.begin(random)
		r.fenced.begin(random)
	}
	p.first = random.IntN(len(p.racks))
	p.beginWithEmptiest(in.Held)
	return p, nil
}

func (in *Placement) eligible() []*Node {
	nodes := make([]*Node, 0, len(in.Nodes))
	for i := range in.Nodes {
		if CheckEligible(&in.Nodes[i], in.Topic, ForNewPartition()) == nil {
			nodes = append(nodes, &in.Nodes[i])
		}
	}
	return nodes
}

// preferRoomy leaves out the nodes that are nearly full, if that costs the partitions neither a live replica nor a rack.
func (in *Placement) preferRoomy(all []*Node) []*Node {
	if len(in.NearlyFull) == 0 {
		return all
	}
	factor := int(in.ReplicationFactor)
	roomy := slices.DeleteFunc(slices.Clone(all), func(n *Node) bool { return slices.Contains(in.NearlyFull, n.ID) })
	_, racks := countLive(all)
	roomyNodes, roomyRacks := countLive(roomy)
	if roomyNodes >= factor && roomyRacks >= min(racks, factor) {
		return roomy
	}
	return all
}

// countLive counts the nodes that are up, and their racks.
func countLive(nodes []*Node) (live, racks int) {
	seen := map[string]bool{}
	for _, n := range nodes {
		if !n.Down {
			live++
			seen[n.Rack] = true
		}
	}
	return live, len(seen)
}

// checkEnough refuses a replication factor that the eligible nodes cannot reach. Only a leader must be unfenced.
func (in *Placement) checkEnough(eligible, unfenced int) error {
	factor := int(in.ReplicationFactor)
	draining := 0
	for i := range in.Nodes {
		if in.Nodes[i].Draining && in.Nodes[i].Pool == in.Topic.Pool {
			draining++
		}
	}
	switch {
	case factor <= 0:
		return errcode.InvalidReplicationFactor.Errorf("Invalid replication factor %d: the replication factor must be positive.", factor)
	case factor > eligible && draining > 0:
		return errcode.InvalidReplicationFactor.Errorf("The target replication factor of %d cannot be reached because only %d "+
			"broker(s) take replicas, and %d are being drained.", factor, eligible, draining)
	case unfenced == 0:
		return errcode.InvalidReplicationFactor.Errorf("All brokers are currently fenced, or have all their log directories cordoned.")
	case factor > eligible:
		return errcode.InvalidReplicationFactor.Errorf("The target replication factor of %d cannot be reached because only %d "+
			"broker(s) are registered or some brokers have all their log directories cordoned.", factor, eligible)
	}
	return nil
}

// namePool adds the topic's pool to a refusal, if there is another one.
func (in *Placement) namePool(err error) error {
	if !slices.ContainsFunc(in.Nodes, func(n Node) bool { return n.Pool != in.Topic.Pool }) {
		return err
	}
	return errcode.Of(err).Errorf("%s Only the brokers of pool %s count.", errcode.Text(err), in.Topic.Pool)
}

// beginWithEmptiest sorts the racks, and the nodes of each rack, so that the first partitions go to the emptiest nodes. A small topic
// has no further ones. Equals keep their random order. Racks are compared by leaders alone, because the nodes of a small rack hold more
// replicas than others however replicas are placed.
func (p *Placer) beginWithEmptiest(held map[int32]Holding) {
	fewestLeaders := map[*rack]int{}
	for _, r := range p.racks {
		ring := &r.unfenced
		ring.nodes = slices.Concat(ring.nodes[ring.start:], ring.nodes[:ring.start])
		ring.start = 0
		slices.SortStableFunc(ring.nodes, func(a, b int32) int {
			return held[a].Replicas + 2*held[a].Leaders - held[b].Replicas - 2*held[b].Leaders
		})
		if len(ring.nodes) > 0 {
			fewestLeaders[r] = held[ring.nodes[0]].Leaders
		}
	}
	p.racks = slices.Concat(p.racks[p.first:], p.racks[:p.first])
	p.first = 0
	slices.SortStableFunc(p.racks, func(a, b *rack) int { return fewestLeaders[a] - fewestLeaders[b] })
}

func (p *Placer) rackOf(name string) *rack {
	for _, r := range p.racks {
		if r.name == name {
			return r
		}
	}
	r := &rack{name: name}
	p.racks = append(p.racks, r)
	return r
}

// Place returns the replicas of one more partition, its preferred leader first.
func (p *Placer) Place() []int32 {
	if p.round == p.unfenced && p.unfenced > 1 {
		p.shuffle()
	}
	if p.first == len(p.racks) {
		p.first = 0
	}
	replicas := make([]int32, 0, p.factor)
	leaderRack := p.first
	for {
		if n := p.racks[leaderRack].unfenced.next(p.round); n >= 0 {
			replicas = append(replicas, n)
			break
		}
		leaderRack = (leaderRack + 1) % len(p.racks)
	}
	for at := p.first; len(replicas) < p.factor; at = (at + 1) % len(p.racks) {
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

func (p *Placer) shuffle() {
	p.random.Shuffle(len(p.racks), func(i, j int) { p.racks[i], p.racks[j] = p.racks[j], p.racks[i] })
	for _, r := range p.racks {
		r.unfenced.shuffle(p.random)
		r.fenced.shuffle(p.random)
	}
	p.round = 0
}
