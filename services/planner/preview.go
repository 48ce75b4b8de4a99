package planner

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const maxImaginedNodes = 100

// Try plans for the cluster as it would be after a change. The refusal says why the change cannot succeed, and the decision then
// shows how far it would get. An error means that the change is invalid, or names something that does not exist.
func Try(c *Cluster, s Settings, o Options, p balance.Preview) (d Decision, refusal, err error) {
	after, err := c.with(p)
	if err != nil {
		return d, nil, err
	}
	o.Settled = true
	if p.Pause != nil {
		o.Paused = *p.Pause
	}
	if s.Mode == balance.Off {
		s.Mode = balance.Advise
		if p.NeedsMoves() {
			refusal = errcode.PolicyViolation.Errorf("balancer.mode is off; set it to advise, repair or full first")
		}
	}
	all := newPlanners(after, s, o)
	d = all.decide()
	if p.Assign != nil {
		d.Assigned = &balance.Assigned{}
		if i := slices.IndexFunc(all, func(pl *planner) bool { return pl.pool == p.Assign.Pool }); i >= 0 {
			d.Assigned = all[i].assigned()
		}
	}
	if refusal != nil {
		return d, refusal, nil
	}
	drained := slices.DeleteFunc(slices.Clone(p.Drain), func(id int32) bool {
		i := c.indexOf(id)
		return i < 0 || c.Nodes[i].Draining
	})
	return d, all.refusal(&p.Change, drained, false), nil
}

// Propose plans what a change asks for, and nothing else, for a cluster without a balancer. Since nothing there would finish the
// work later, it also refuses what the balancer would wait for. A balance leaves the replicas of nodes that are down alone.
func Propose(c *Cluster, p balance.Preview) (balance.Plan, error) {
	after, err := c.with(p)
	if err != nil {
		return balance.Plan{}, err
	}
	all := newPlanners(after, SettingsOf(configdef.NewNode(nil), balance.Advise), Options{Settled: true})
	for _, pl := range all {
		pl.holdReason = ""
		pl.withoutAdvice = true
	}
	plan := all.decide().Plan
	return plan, all.refusal(&p.Change, p.Drain, true)
}

// refusal returns why a change cannot succeed, or nil. A pool's obstacles count against a drain only if the pool's plan has one of the drained nodes.
func (all planners) refusal(c *balance.Change, drained []int32, evenIfWaiting bool) error {
	for _, pl := range all {
		drains := slices.ContainsFunc(drained, func(id int32) bool { return len(all) == 1 || pl.byID[id] != nil })
		if err := pl.refusal(c, drains, evenIfWaiting); err != nil {
			return err
		}
	}
	return nil
}

func (pl *planner) refusal(c *balance.Change, drains, evenIfWaiting bool) error {
	all := pl.obstacles.all
	if !c.AllowFewerRacks {
		all = slices.Concat(all, pl.rackLosses.all)
	}
	var texts []string
	for _, o := range all {
		blocksDrain := o.Goal == balance.Drain && drains
		blocksFactor := o.Goal == balance.Replicas && slices.ContainsFunc(o.parts, func(p *part) bool { return c.Replicas[p.topic.Name] > 0 })
		if (blocksDrain || blocksFactor) && (o.Lack != balance.Waiting || evenIfWaiting) && len(texts) < maxExamples {
			more := ""
			if n := o.Partitions - len(o.Examples); n > 0 {
				more = fmt.Sprintf(" and %d more", n)
			}
			texts = append(texts, fmt.Sprintf("%s (%s%s)", o.Text, strings.Join(o.Examples, ", "), more))
		}
	}
	if texts == nil {
		return nil
	}
	return errcode.InvalidReplicaAssignment.Errorf("%s", strings.Join(texts, ". Also, "))
}

func (c *Cluster) indexOf(node int32) int {
	return slices.IndexFunc(c.Nodes, func(n Node) bool { return n.ID == node })
}

// with returns a copy of the cluster to which a change has been applied.
func (c *Cluster) with(p balance.Preview) (*Cluster, error) {
	if err := p.Check(); err != nil {
		return nil, err
	}
	after := &Cluster{Nodes: slices.Clone(c.Nodes), Topics: slices.Clone(c.Topics), Asked: c.Asked}
	if err := after.markNodes(&p.Change); err != nil {
		return nil, err
	}
	if err := after.demote(&p.Change); err != nil {
		return nil, err
	}
	if err := after.imagine(p.AddNodes, p.AddToPool); err != nil {
		return nil, err
	}
	for i := 0; p.Assign != nil && i < len(after.Topics); i++ {
		if t := &after.Topics[i]; tenant.PrefixOf(t.Name) == p.Assign.Tenant && !t.Internal {
			t.Pool = p.Assign.Pool
			t.assigned = true
		}
	}
	return after, after.changeTopics(&p.Change)
}

func (c *Cluster) markNodes(change *balance.Change) error {
	for _, id := range slices.Concat(change.Drain, change.Undrain) {
		i := c.indexOf(id)
		drain := slices.Contains(change.Drain, id)
		if i < 0 && drain && c.hasReplicasOn(id) {
			i = len(c.Nodes)
			c.Nodes = append(c.Nodes, UnregisteredNode(id))
		}
		if i < 0 && change.By == "" {
			return errcode.BrokerIdNotRegistered.Errorf("there is no node %d", id)
		}
		if i < 0 {
			continue
		}
		switch n := &c.Nodes[i]; {
		case !change.Overrides(n.DrainingBy, n.Draining):
		case drain:
			n.Draining = true
			n.DrainingBy = change.By
			n.Filling = false
		case n.Draining:
			n.Draining = false
			n.DrainingBy = ""
			n.Filling = true
		}
	}
	return nil
}

func (c *Cluster) demote(change *balance.Change) error {
	for _, id := range slices.Concat(change.Demote, change.Undemote) {
		i := c.indexOf(id)
		if i < 0 {
			return errcode.BrokerIdNotRegistered.Errorf("there is no node %d", id)
		}
		c.Nodes[i].Demoted = slices.Contains(change.Demote, id)
	}
	return nil
}

func (c *Cluster) hasReplicasOn(node int32) bool {
	return slices.ContainsFunc(c.Topics, func(t Topic) bool {
		return slices.ContainsFunc(t.Partitions, func(p Partition) bool { return slices.Contains(p.Replicas, node) })
	})
}

// imagine adds an empty node in each of the racks, for a preview. Its disk has the mean size of the nodes that have reported theirs.
func (c *Cluster) imagine(racks []string, pool nodepool.Name) error {
	if len(racks) > maxImaginedNodes {
		return errcode.InvalidRequest.Errorf("a preview can add %d nodes at most, not %d", maxImaginedNodes, len(racks))
	}
	var last int32
	var bytes, reported int64
	for _, n := range c.Nodes {
		last = max(last, n.ID)
		for _, d := range n.Dirs {
			bytes += d.TotalBytes
		}
		reported += int64(min(len(n.Dirs), 1))
	}
	for i, rack := range racks {
		n := Node{ID: last + 1 + int32(i), Rack: rack, Pool: pool, Filling: true, imagined: true}
		if reported > 0 {
			n.Dirs = []Dir{{TotalBytes: bytes / reported, FreeBytes: bytes / reported}}
		}
		c.Nodes = append(c.Nodes, n)
	}
	return nil
}

func (c *Cluster) changeTopics(change *balance.Change) error {
	byName := make(map[string]*Topic, len(c.Topics))
	for i := range c.Topics {
		byName[c.Topics[i].Name] = &c.Topics[i]
	}
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(change.Replicas)), change.Release, change.Topics) {
		if byName[name] == nil {
			return errcode.UnknownTopicOrPartition.Errorf("there is no topic %.249q", name)
		}
	}
	for name, n := range change.Replicas {
		byName[name].TargetReplicas = n
	}
	released := map[string]bool{}
	for _, name := range change.Release {
		released[name] = true
	}
	asks := change.Balance != nil && *change.Balance
	if change.Balance != nil {
		c.Asked = asks
	}
	for i := range c.Topics {
		t := &c.Topics[i]
		if change.Balance != nil {
			t.Excluded = asks && len(change.Topics) > 0
		}
		release := change.ReleaseAll || released[t.Name]
		if release || asks {
			t.Partitions = slices.Clone(t.Partitions)
			for j := range t.Partitions {
				p := &t.Partitions[j]
				p.Manual = p.Manual && !release
				p.Resting = p.Resting && !asks
			}
		}
	}
	for _, name := range change.Topics {
		byName[name].Excluded = byName[name].Excluded && !asks
	}
	return nil
}
