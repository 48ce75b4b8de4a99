package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
)

// This file judges whether clients can do without a process for the time of its restart or removal. Before the first step, confirmOutages
// refuses a run that would interrupt clients however long it waited, and listOutages adds what the cluster's present state would cost.
// Before each stop, Cost tells the deployment whether waiting would make the outage smaller, as when a replica is still catching up.
// --accept-outage accepts only what was listed, so a failure in the middle of a run stops it all the same.

// Outage is what clients lose while a process is stopped.
type Outage struct {
	// Size is 0 if clients lose nothing. For a storage node it counts partitions, and otherwise it is 1, so only the sizes for one
	// process can be compared.
	Size int
	Text string

	kind       outageKind
	partitions []string
}

// outageKind is in the order of what an operator accepts with it.
type outageKind int

const (
	// risk means that a change may cut the process off, as it has another one.
	risk outageKind = iota
	loss
	unknownLoss
)

// Present is the state of the cluster just before a process is stopped.
type Present struct {
	// Health and CutOff are those of the processes of that service, by their files.
	Health map[string]Health
	CutOff map[string]string
	// Cluster is nil if no gateway has answered, and Silence is the reason.
	Cluster *Facts
	Silence string
}

// Peers returns the processes of a service on the machines that answer.
func (d *Deployment) Peers(service string) []Process {
	r := d.rollout
	return lists.Filter(slices.Concat(r.wanted, r.leaving), func(p Process) bool { return p.Service == service && !r.isGone(p.Host) })
}

// Cost returns what it costs to stop a process of a step now, and what it would cost once everything has recovered that can.
func (d *Deployment) Cost(s Step, p Process, now Present) (present, least Outage) {
	r := d.rollout
	canRecover := func(p Process) bool {
		return now.CutOff[p.File()] == "" && (now.Health[p.File()] == Ready || r.isWanted(p))
	}
	least = r.cost(s, p, now, canRecover)
	if least.kind == unknownLoss { // The cluster may answer again.
		least = Outage{}
	}
	return r.cost(s, p, now, func(Process) bool { return false }), least
}

// Accepts reports whether the operator has accepted an outage for the stop of a process.
func (d *Deployment) Accepts(p Process, o Outage) bool {
	listed := d.listed[p.File()]
	isWithin := listed.kind > o.kind || listed.kind == o.kind && len(without(o.partitions, listed.partitions)) == 0
	return d.rollout.AcceptOutage && listed.Size > 0 && isWithin
}

// listOutages takes the cluster as it is now, apart from the processes that the run starts.
func (d *Deployment) listOutages() {
	r := d.rollout
	now := Present{Health: map[string]Health{}, CutOff: map[string]string{}, Cluster: r.site.Cluster, Silence: r.site.Silence}
	for file, unit := range r.site.Units {
		now.Health[file] = unit.Health
		now.CutOff[file] = unit.CutOff
	}
	isStarted := func(p Process) bool { return r.isWanted(p) && (r.needsStart(p) || r.mustJoin(p)) }
	d.listed = map[string]Outage{}
	texts := r.lastingOutages(d.Steps)
	for _, s := range lists.Filter(d.Steps, Step.stops) {
		for _, p := range s.Stopped() {
			if isDrained := s.Kind == Remove && p.IsNode(); !isDrained || now.Cluster == nil {
				d.listed[p.File()] = r.cost(s, p, now, isStarted)
				texts = append(texts, d.listed[p.File()].Text)
			}
		}
	}
	d.Outages = without(lists.Distinct(texts), []string{""})
}

// stops reports whether a step stops a process that clients may need. A controller that is removed is no voter any more.
func (s Step) stops() bool {
	return s.Kind == Restart || s.Kind == Switch || s.Kind == Remove && !s.Processes[0].IsController()
}

// cost returns the outage of a process in a step. The processes for which recovers is true count as ready and in sync.
func (r *rollout) cost(s Step, p Process, now Present, recovers func(Process) bool) Outage {
	works := func(p Process) bool { return now.Health[p.File()] == Ready && now.CutOff[p.File()] == "" }
	switch {
	case p.IsNode() && now.Cluster == nil:
		text := "it is unknown whether partitions need " + p.String() + ", because the cluster does not answer: " + now.Silence
		return Outage{Size: 1, Text: text, kind: unknownLoss}
	case !p.IsNode() && !works(p) && now.Health[p.File()] != Unknown: // It serves nobody.
		return Outage{}
	}
	serves := func(other Process) bool {
		isUnseen := !r.answers(other.Host) || now.Health[other.File()] == Unknown
		return works(other) || recovers(other) || isUnseen && now.Cluster.hears(other)
	}
	if o := r.outage(p, now.Cluster, serves, recovers); o.Size > 0 || s.Kind == Remove {
		return o
	}
	if other, found := lists.Find(r.peersOf(p), func(other Process) bool { return now.CutOff[other.File()] != "" }); found {
		return Outage{Size: 1, Text: fmt.Sprintf("a restart of %s may cut it off too, because %s", p, now.CutOff[other.File()]), kind: risk}
	}
	return Outage{}
}

// hears reports whether the cluster says that a controller or a storage node is live.
func (f *Facts) hears(p Process) bool {
	return f != nil && (p.IsController() && f.Voters[p.ID].Live || p.IsNode() && f.Nodes[p.ID].Live)
}

func (r *rollout) peersOf(p Process) []Process {
	return lists.Filter(slices.Concat(r.next.members(), r.next.Leaving), func(other Process) bool {
		// While a tenant moves, its partitions have replicas in two pools.
		return other.Service == p.Service && other.Host != p.Host && (other.Pool == p.Pool || p.IsNode())
	})
}

func (r *rollout) isWanted(p Process) bool {
	return slices.ContainsFunc(r.wanted, func(other Process) bool { return other.File() == p.File() })
}

// outage returns what it costs to stop p if, of its peers, exactly those serve for which serves is true. All replicas of the storage nodes
// for which catchesUp is true count as in sync.
func (r *rollout) outage(p Process, facts *Facts, serves, catchesUp func(Process) bool) Outage {
	peers := r.peersOf(p)
	switch p.Service {
	case storaged:
		recovering := lists.Pick(peers, func(n Process) (int, bool) { return n.ID, catchesUp(n) })
		// A node that has just died stays in the ISRs until the controller notices.
		failed := lists.Pick(peers, func(n Process) (int, bool) { return n.ID, serves(p) && r.answers(n.Host) && !serves(n) })
		return partitionOutage(p, facts.Partitions, recovering, failed)
	case controllerd:
		voters := len(r.next.Cluster.hostsOf(controllerd))
		if facts != nil {
			voters = len(facts.Voters)
		}
		if left := len(lists.Filter(peers, serves)); 2*left <= voters {
			return Outage{Size: 1, Text: fmt.Sprintf("without %s, only %d of %d controllers are seen to be ready, which is no quorum", p, left, voters), kind: loss}
		}
	case gateway, coordinatord:
		if !slices.ContainsFunc(peers, serves) {
			text := fmt.Sprintf("clients wait while %s is stopped, because no other %s%s is seen to serve", p, p.Service, ofPool(p.Pool))
			return Outage{Size: 1, Text: text, kind: loss}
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
	text := fmt.Sprintf("without %s, too few replicas are in sync for %s, such as %s", node, phrase.Count(len(names), "partition"), names[0])
	return Outage{len(names), text, loss, names}
}

// protocolChanges are the hosts of a pool's running gateways that begin or cease to expect a PROXY header.
func (r *rollout) protocolChanges(e entrance) []string {
	return hostsOf(lists.Filter(r.wanted, func(p Process) bool {
		runs := p.IsGateway() && p.Pool == e.pool && r.unit(p).State == Running
		return runs && (r.site.Settings[p.File()][proxySourcesKey] != "") != r.next.usesProxyProtocol(p.Host)
	}))
}

// confirmOutages fails before the first step, unless --accept-outage is given, if the run has a lasting outage. Others are judged at each
// step, so that one machine that is down does not keep new certificates from the others.
func (r *rollout) confirmOutages(steps []Step) error {
	reasons := r.lastingOutages(steps)
	if r.AcceptOutage || len(reasons) == 0 {
		return nil
	}
	return errors.New("the steps would interrupt clients:\n  " + strings.Join(reasons, "\n  ") + "\nTo take them all the same, add --accept-outage")
}

// lastingOutages describes those that no waiting would avoid, even if all machines answered.
func (r *rollout) lastingOutages(steps []Step) []string {
	reasons := []string{r.keyChangeOutage()}
	all := func(Process) bool { return true }
	restarts := lists.Filter(steps, func(s Step) bool { return s.Kind == Restart || s.Kind == Switch })
	for _, p := range lists.Flat(restarts, func(s Step) []Process { return s.Processes }) {
		if !p.IsController() && (!p.IsNode() || r.site.Cluster != nil) {
			reasons = append(reasons, r.outage(p, r.site.Cluster, all, all).Text)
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
	return without(lists.Distinct(reasons), []string{""})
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
