package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
)

// This file judges whether clients can do without a process for the time of its restart or removal. It is asked at two times. Before
// the first step, confirmOutages refuses a run that would interrupt clients however long it waited. Before each stop, Outages tells the
// deployment whether waiting would make the outage smaller, as when a replica is still catching up.

// Outage is what clients lose while a process is stopped.
type Outage struct {
	// Size is 0 if clients lose nothing. For a storage node it counts partitions, and otherwise it is 1, so only the sizes for one
	// process can be compared.
	Size int
	Text string
}

// Present is the state of the cluster just before a process is stopped.
type Present struct {
	// Ready has the processes of that service whose admin ports say so, by their files.
	Ready map[string]bool
	// Cluster is nil if no gateway has answered, and Silence is the reason.
	Cluster *Facts
	Silence string
}

// Peers returns the processes of a service on the machines that answer.
func (d *Deployment) Peers(service string) []Process {
	r := d.rollout
	return lists.Filter(slices.Concat(r.wanted, r.leaving), func(p Process) bool { return p.Service == service && !r.isGone(p.Host) })
}

// Outages returns what it costs to stop a process now, and what it would cost once everything has recovered that can.
func (d *Deployment) Outages(p Process, now Present) (present, least Outage) {
	r := d.rollout
	isReady := func(other Process) bool { return now.Ready[other.File()] }
	canRecover := func(other Process) bool { return isReady(other) || r.isWanted(other) }
	if p.IsNode() && now.Cluster == nil {
		return Outage{1, "it is unknown whether partitions need " + p.String() + ", because the cluster does not answer: " + now.Silence}, Outage{}
	}
	if !p.IsNode() && !isReady(p) { // It serves nobody.
		return Outage{}, Outage{}
	}
	return r.outage(p, now.Cluster, isReady, false), r.outage(p, now.Cluster, canRecover, true)
}

func (r *rollout) isWanted(p Process) bool {
	return slices.ContainsFunc(r.wanted, func(other Process) bool { return other.File() == p.File() })
}

// outage returns what it costs to stop p if, of its peers, exactly those serve for which serves is true. With catchUp, all replicas of
// the storage nodes that serve count as in sync.
func (r *rollout) outage(p Process, facts *Facts, serves func(Process) bool, catchUp bool) Outage {
	all := slices.Concat(r.next.members(), r.next.Leaving)
	peers := lists.Filter(all, func(other Process) bool {
		// While a tenant moves, its partitions have replicas in two pools.
		return other.Service == p.Service && other.Host != p.Host && (other.Pool == p.Pool || p.IsNode())
	})
	switch p.Service {
	case storaged:
		recovering := lists.Pick(peers, func(n Process) (int, bool) { return n.ID, catchUp && serves(n) })
		// A node that has just died stays in the ISRs until the controller notices.
		failed := lists.Pick(peers, func(n Process) (int, bool) { return n.ID, serves(p) && r.answers(n.Host) && !serves(n) })
		return partitionOutage(p, facts.Partitions, recovering, failed)
	case controllerd:
		voters := len(r.next.Cluster.hostsOf(controllerd))
		if facts != nil {
			voters = len(facts.Voters)
		}
		votes := func(c Process) bool {
			return serves(c) || !r.answers(c.Host) && facts != nil && facts.Voters[c.ID].Live
		}
		if left := len(lists.Filter(peers, votes)); 2*left <= voters {
			return Outage{1, fmt.Sprintf("without %s, only %d of %d controllers are ready, which is no quorum", p, left, voters)}
		}
	case gateway, coordinatord:
		if !slices.ContainsFunc(peers, serves) {
			return Outage{1, fmt.Sprintf("clients wait while %s is stopped, because no other %s%s is ready", p, p.Service, ofPool(p.Pool))}
		}
	}
	return Outage{}
}

// partitionOutage counts the partitions that could not commit without a node. The replicas on the nodes in recovering count as in sync
// although they may not be yet, and those on the nodes in failed do not, although the ISR has them.
func partitionOutage(node Process, partitions []Partition, recovering, failed []int) Outage {
	var names []string
	for _, partition := range partitions {
		isNode := func(id int32) bool { return int(id) == node.ID }
		remains := func(id int32) bool {
			isInSync := slices.Contains(partition.ISR, id) && !slices.Contains(failed, int(id))
			return !isNode(id) && (isInSync || slices.Contains(recovering, int(id)))
		}
		needed := max(1, min(partition.MinISR, len(partition.Replicas)))
		if slices.ContainsFunc(partition.ISR, isNode) && len(lists.Filter(partition.Replicas, remains)) < needed {
			names = append(names, partition.Name)
		}
	}
	if len(names) == 0 {
		return Outage{}
	}
	return Outage{len(names), fmt.Sprintf("without %s, too few replicas are in sync for %s, such as %s", node, phrase.Count(len(names), "partition"), names[0])}
}

// protocolChanges are the hosts of a pool's running gateways that begin or cease to expect a PROXY header.
func (r *rollout) protocolChanges(e entrance) []string {
	return hostsOf(lists.Filter(r.wanted, func(p Process) bool {
		runs := p.IsGateway() && p.Pool == e.pool && r.unit(p).State == Running
		return runs && (r.site.Settings[p.File()][proxySourcesKey] != "") != r.next.usesProxyProtocol(p.Host)
	}))
}

// confirmOutages fails before the first step, unless --accept-outage is given, if the run has an outage that no waiting would avoid,
// even if all machines answered. Other outages are judged at each step, so that one machine that is down does not keep new certificates
// from the others.
func (r *rollout) confirmOutages(steps []Step) error {
	if r.AcceptOutage {
		return nil
	}
	var reasons []string
	for _, s := range lists.Filter(steps, func(s Step) bool { return s.Kind == Restart || s.Kind == Switch }) {
		if p := s.Processes[0]; !p.IsController() && (!p.IsNode() || r.site.Cluster != nil) {
			reasons = append(reasons, r.outage(p, r.site.Cluster, func(Process) bool { return true }, true).Text)
		}
	}
	reasons = append(reasons, lists.Map(r.leaving, r.missingSuccessor)...)
	for _, e := range r.next.Cluster.entrances() {
		managesAll := len(r.ownBalancers(e)) > 0 && len(r.ownBalancers(e)) == len(e.balancers())
		if !managesAll && len(r.protocolChanges(e)) > 1 {
			reasons = append(reasons, "gateways serve nobody until the load balancer agrees with them on "+proxySourcesKey+
				", and this command does not manage it; set the key for one machine at a time")
		}
	}
	for _, p := range lists.Filter(r.leaving, Process.IsGateway) {
		if r.site.Cluster == nil && r.losesAll(p.Pool, gateway) {
			reasons = append(reasons, fmt.Sprintf("it is unknown whether tenants need the gateways%s, because the cluster does not answer", ofPool(p.Pool)))
		}
	}
	if r.rollsBack() && r.site.Cluster == nil {
		reasons = append(reasons, "it is unknown whether features are in use that "+r.target()+" lacks, because the cluster does not answer")
	}
	reasons = without(lists.Distinct(reasons), []string{""})
	if len(reasons) == 0 {
		return nil
	}
	return errors.New("the steps would interrupt clients:\n  " + strings.Join(reasons, "\n  ") + "\nTo take them all the same, add --accept-outage")
}

// missingSuccessor names a process that may have to take over from a leaving one, and cannot be reached; empty if there is none.
func (r *rollout) missingSuccessor(p Process) string {
	successor, found := lists.Find(r.next.members(), func(other Process) bool {
		m, _ := r.member(other)
		return other.Service == p.Service && other.Pool == p.Pool && !r.answers(other.Host) && !m.Live
	})
	if !found || r.unit(p).State == Down {
		return ""
	}
	return fmt.Sprintf("%s would be removed while %s cannot be reached", p, successor)
}
