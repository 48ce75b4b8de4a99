package load

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/dustin/go-humanize"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// noticeableSeconds is the time on a node from which its busy disk counts as the cause of slow appends. Compaction and syncs in
// the background keep a disk busy without delaying them.
const noticeableSeconds = 0.05

// Facts is what is known of a cluster's load. Instances that have not answered are left out.
type Facts struct {
	Delays       []Delay
	Nodes, Tiers []report.InstanceLoad
	Names        report.Names
}

// Cause is a saturated resource, and who uses it.
type Cause struct {
	report.Saturation
	Usage Usage
}

// Heaviest returns who causes the most load, and that share of it.
func (c *Cause) Heaviest() (who tenant.Prefix, share float64) {
	total := c.Usage.total()
	for _, prefix := range slices.Sorted(maps.Keys(c.Usage)) {
		if c.Usage[prefix] > share*total {
			who = prefix
			share = c.Usage[prefix] / total
		}
	}
	return who, share
}

// Explain traces the gateways' delays to their causes. A queue backs up: a slow disk fills the link to its node, and then the
// gateway's memory. So of a chain of symptoms, only the last resource is named.
func Explain(f Facts) (causes []Cause) {
	slices.SortFunc(f.Delays, func(a, b Delay) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Gateway, b.Gateway))
	})
	for _, d := range f.Delays {
		found := f.causeOf(d)
		if found == nil {
			continue
		}
		i := slices.IndexFunc(causes, func(c Cause) bool { return c.Resource == found.Resource && c.Instance == found.Instance })
		if i < 0 {
			i = len(causes)
			causes = append(causes, Cause{Saturation: *found, Usage: Usage{}})
		}
		c := &causes[i]
		c.Seconds = max(c.Seconds, d.lasted().Seconds())
		c.Evidence = append(c.Evidence, f.symptom(d))
		c.Usage.add(d.Usage)
	}
	return causes
}

func saturation(resource report.Resource, instance string, evidence ...string) *report.Saturation {
	return &report.Saturation{Resource: resource, Instance: instance, Evidence: evidence}
}

// causeOf returns nil for a delay that another one explains, or that no resource does.
func (f *Facts) causeOf(d Delay) *report.Saturation {
	switch d.Kind {
	case CPU:
		return saturation(report.GatewayCPU, f.gatewayName(d))
	case Memory:
		if f.has(d.Gateway, CPU) || f.has(d.Gateway, Appends) {
			return nil
		}
		return saturation(report.GatewayMemory, f.gatewayName(d))
	case Appends, NodeReads:
		return f.causeAtNode(d)
	case TierReads:
		return f.causeAtTier(d)
	}
	return nil // A later release may know more kinds.
}

// causeAtNode names the resource behind slow appends to a storage node, or slow reads from it. The first case that applies wins: what the
// nodes report of themselves comes first, then the stage in which the calls have spent their time. The link to the node is blamed only if
// nothing else explains the delay.
func (f *Facts) causeAtNode(d Delay) *report.Saturation {
	name := nodeName(d.Node)
	node, evidence := f.node(d.Node)
	slowOnNode := d.Kind == NodeReads || d.Slow.Leader+d.Slow.Followers >= noticeableSeconds
	slowNode, isBehindSlowNode := f.slowNodeBehind(d)
	switch {
	case isBehindSlowNode && slowNode != d.Node: // However busy the leader is, the time goes to its follower.
		_, evidence = f.node(slowNode)
		return saturation(report.SlowNode, nodeName(slowNode), evidence...)
	case node.BusyRatio >= report.SaturatedRatio:
		return saturation(report.StorageCPU, name, evidence...)
	case node.DiskBusyRatio >= report.SaturatedRatio && slowOnNode:
		// This precedes the followers, because with flush.messages their stage includes the leader's own sync.
		return saturation(report.StorageDisk, name, evidence...)
	case isBehindSlowNode:
		return saturation(report.SlowNode, name, evidence...)
	case f.isDueToDistance(d) && d.Slow.Leader < noticeableSeconds:
		return nil
	case d.awaitsFollowers():
		return saturation(report.Followers, name, f.followerEvidence(node)...)
	case d.Slow.Leader > d.Slow.link() && node.DiskBusyRatio >= 0.5:
		return saturation(report.StorageDisk, name, evidence...)
	case d.Slow.Leader > d.Slow.link():
		return nil // The leader has waited for metadata, or for a transaction's coordinator.
	case f.has(d.Gateway, CPU), d.Kind == NodeReads && f.has(d.Gateway, Memory):
		return nil // The gateway was late to take the answers.
	}
	return saturation(report.StorageLink, name, evidence...)
}

func (f *Facts) followerEvidence(leader report.InstanceLoad) []string {
	if leader.SlowestFollower == nil {
		return nil
	}
	follower := *leader.SlowestFollower
	_, evidence := f.node(follower)
	return append([]string{fmt.Sprintf("%s has waited longest for %s", nodeName(leader.ID), nodeName(follower))}, evidence...)
}

// causeAtTier blames slow remote reads on a tiering instance's CPU if one is saturated, and otherwise on the reads from the store, unless
// the gateway itself is short of CPU.
func (f *Facts) causeAtTier(d Delay) *report.Saturation {
	var evidence []string
	if len(f.Tiers) > 0 {
		busiest := slices.MaxFunc(f.Tiers, func(a, b report.InstanceLoad) int { return cmp.Compare(a.BusyRatio, b.BusyRatio) })
		name := metadata.Member{Kind: metadata.Tiering, ID: busiest.ID}.String()
		evidence = cpuEvidence(name, busiest.CPU)
		if busiest.BusyRatio >= report.SaturatedRatio {
			return saturation(report.TieringCPU, name, evidence...)
		}
	}
	if f.has(d.Gateway, CPU) {
		return nil
	}
	return saturation(report.RemoteReads, "", evidence...)
}

func (f *Facts) has(gateway int32, kind Kind) bool {
	return slices.ContainsFunc(f.Delays, func(d Delay) bool { return d.Gateway == gateway && d.Kind == kind })
}

// node returns a node's load, and says it in words.
func (f *Facts) node(id int32) (report.InstanceLoad, []string) {
	for _, n := range f.Nodes {
		if n.ID == id {
			disk := fmt.Sprintf("%s on %s is busy %.0f%% of the time", n.Disk, nodeName(id), 100*n.DiskBusyRatio)
			return n, append(cpuEvidence(nodeName(id), n.CPU), disk)
		}
	}
	return report.InstanceLoad{}, []string{nodeName(id) + " has not reported the load of its CPU and disks"}
}

func (f *Facts) gatewayName(d Delay) string { return "gateway " + f.Names.Of(d.Gateway) }

func nodeName(id int32) string { return metadata.StorageNode(id).String() }

// cpuEvidence is empty for a service that shares the gateway's process, and so reports no CPU of its own.
func cpuEvidence(name string, cpu report.CPU) []string {
	if cpu.LimitCores == 0 {
		return nil
	}
	return []string{cpuText(name, cpu)}
}

func cpuText(name string, cpu report.CPU) string {
	text := fmt.Sprintf("the CPU of %s is %.0f%% busy: it uses %.2f of %g cores, and waits for %.2f more",
		name, 100*cpu.BusyRatio, cpu.UsedCores, cpu.LimitCores, cpu.WaitingCores)
	if cpu.BusyRatio >= report.SaturatedRatio && cpu.UsedCores < cpu.LimitCores/2 {
		text += "; other processes take its host's CPU, so move it or raise its CPU request"
	}
	return text
}

// symptom describes a delay in a sentence for the operator.
func (f *Facts) symptom(d Delay) string {
	gateway := f.gatewayName(d)
	bytes := humanize.IBytes(uint64(d.BytesPerSecond))
	ms := func(seconds float64) string { return fmt.Sprintf("%.0f ms", 1000*seconds) }
	switch d.Kind {
	case CPU:
		return fmt.Sprintf("%s; %.0f%% of its work for clients is requests, and %.0f%% is TLS handshakes and logins",
			cpuText(gateway, d.CPU), 100*(1-d.LoginShare), 100*d.LoginShare)
	case Memory:
		held := humanize.IBytes(uint64(d.Usage.total()))
		return fmt.Sprintf("connections of %s wait for memory most of the time; requests and responses hold %s", gateway, held)
	case Appends:
		return fmt.Sprintf("%s writes %s/s to %s; slow appends take %s: %s for a turn, %s on the link, %s in the leader, %s for followers",
			gateway, bytes, nodeName(d.Node), ms(d.Slow.Total), ms(d.Slow.Turn), ms(d.Slow.link()), ms(d.Slow.Leader), ms(d.Slow.Followers))
	case NodeReads:
		return fmt.Sprintf("%s reads %s/s from %s; slow reads take %s", gateway, bytes, nodeName(d.Node), ms(d.Slow.Total))
	default:
		return fmt.Sprintf("%s reads %s/s from the object store; slow reads take %s", gateway, bytes, ms(d.Slow.Total))
	}
}
