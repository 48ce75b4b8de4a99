package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// checkRacks finds the partitions that have all their replicas in one rack, although their pool has nodes in other racks. A pool is a
// set of nodes to which a topic is confined. The rule needs only metadata, so it works against any Kafka.
func checkRacks(f *facts, c *findings) {
	racks := map[int32]string{}
	usable := map[nodepool.Name][]string{}
	for _, n := range f.nodes {
		racks[n.ID] = n.Rack
		if pool := f.pools.OfNode(n.ID); n.Rack != "" && !n.Fenced && !f.leaving(n.ID) && !slices.Contains(usable[pool], n.Rack) {
			usable[pool] = append(usable[pool], n.Rack)
		}
	}
	finding := Finding{
		Severity: Warning, Check: "one-rack", Summary: "with all replicas in one rack",
		Cause: "The failure of that rack would take them offline, although the cluster has nodes in others.",
		Next:  "Spread them. The balancer leaves manual placements alone until they are released.", Commands: []string{"chancery nodes balance"},
	}
	for name, p := range f.partitions {
		if len(p.Replicas) < 2 || len(usable[f.pools.OfNode(p.Replicas[0])]) < 2 {
			continue
		}
		if rack := racks[p.Replicas[0]]; rack != "" && !slices.ContainsFunc(p.Replicas, func(id int32) bool { return racks[id] != rack }) {
			c.partition(finding, name, "replicas %s are in rack %s", idsText(p.Replicas), plain(rack))
		}
	}
}

func (f *facts) leaving(node int32) bool {
	return slices.ContainsFunc(f.balancer.Nodes, func(n balance.NodeBalance) bool { return n.ID == node && n.State == balance.NodeLeaving })
}

func (f *facts) examines(topic string) bool {
	return !f.narrowed() || slices.ContainsFunc(f.topics, func(t kafkaadmin.Topic) bool { return t.Name == topic })
}

// checkBalancer passes on the balancer's obstacles, which are the reasons why it cannot reach a goal. An obstacle that only needs time
// is left out.
func checkBalancer(f *facts, c *findings) {
	status := []string{"chancery balancer status"}
	if f.narrowed() {
		return
	}
	for _, o := range f.balancer.Obstacles {
		finding := Finding{
			Severity: Warning, Check: "balancer-obstacle", Summary: "The balancer cannot " + goalText(o.Goal), Commands: status,
			Cause: f.said(o.Text), Next: "Provide what is missing; the balancer then goes on by itself.",
		}
		if o.Lack == balance.Waiting {
			continue
		} else if o.Lack == balance.Pinned || o.Lack == balance.Oversized {
			finding.Severity = Info
			finding.Next = "Nothing needs doing if that is intended."
		}
		c.add(finding, "", "%s", cmp.Or(f.examplesText(o), "lacking: "+plain(string(o.Lack))))
	}
	checkAdvice(f, c)
}

func (f *facts) examplesText(o balance.Obstacle) string {
	if len(o.Examples) == 0 {
		return ""
	}
	return phrase.Count(o.Partitions, "partition") + ", such as " + plain(strings.Join(lists.Map(o.Examples, f.shown), ", "))
}

// checkAdvice reports the planned moves that only an operator can set going, because the balancer is paused or its mode lets it only
// advise them.
func checkAdvice(f *facts, c *findings) {
	b := &f.balancer
	for _, t := range b.Planned {
		evens := t.Goal == balance.Leaders || t.Goal == balance.Even
		if t.Waiting == 0 || !b.Paused && b.Mode == balance.Full {
			continue
		}
		finding := Finding{
			Severity: Warning, Check: "balancer-advice", Summary: "Repairs are waiting for you",
			Cause:    fmt.Sprintf("balancer.mode is %s, so the balancer only advises them.", plain(string(b.Mode))),
			Next:     "Look at the plan, and then carry it out or raise the mode.",
			Commands: []string{"chancery balancer plan", "chancery nodes balance --execute"},
		}
		if b.Paused {
			finding.Cause = "The balancer is paused."
			finding.Next = "Resume it."
			finding.Commands = []string{"chancery balancer resume"}
		}
		if evens {
			finding.Severity = Info
			finding.Check = "uneven"
			finding.Summary = "The nodes are unevenly loaded"
		}
		c.add(finding, "", "%s of %s would %s", phrase.Count(t.Waiting, "move"), phrase.Size(t.Bytes), goalText(t.Goal))
	}
}

func goalText(goal balance.Goal) string {
	return cmp.Or(map[balance.Goal]string{
		balance.Rebuild: "rebuild lost replicas", balance.Drain: "empty a leaving node", balance.Replicas: "reach a replication factor",
		balance.Pool:  "move replicas into their pool",
		balance.Racks: "spread partitions over racks", balance.Disk: "relieve a disk", balance.Leaders: "rebalance leaders", balance.Even: "rebalance replicas",
	}[goal], "reach the goal "+plain(string(goal)))
}
