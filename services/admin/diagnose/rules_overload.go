package diagnose

import (
	"cmp"
	"fmt"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

// lastingOverload is when a saturated resource becomes a problem. Until then it may be a batch job, or a consumer that catches up.
const lastingOverload = time.Minute

// remedy is what to say about a resource.
type remedy struct {
	summary string
	// what names the resource, with a %s for the instance that has it. some stands in for an instance that the client is not told, as
	// in "the CPU of a gateway".
	what, some string
	next       string
	command    string
}

func remedyFor(resource report.Resource) remedy {
	const gateway, node = "a gateway", "a storage node"
	switch resource {
	case report.GatewayCPU:
		return remedy{"Gateways are short of CPU", "the CPU of %s", gateway,
			"Add gateways, or give them more CPU. If only some are busy, spread the clients with connection.max.age.ms.", "gateways list"}
	case report.GatewayMemory:
		return remedy{"Gateways are short of memory", "the memory of %s", gateway,
			"Add gateways, or raise their memory and queued.max.request.bytes.", "gateways list"}
	case report.StorageLink:
		return remedy{"Links to storage nodes are full", "the link to %s", node,
			"Add storage nodes, or give them a faster network. If one gateway is slow to all nodes, add gateways instead.", "topics hot"}
	case report.StorageCPU:
		return remedy{"Storage nodes are short of CPU", "the CPU of %s", node,
			"Add storage nodes, or give them more CPU. More gateways will not help.", "topics hot"}
	case report.StorageDisk:
		return remedy{"Disks cannot keep up", "a disk of %s", node,
			"Add storage nodes, or give them faster disks. More gateways will not help.", "topics hot"}
	case report.Followers:
		return remedy{"Followers cannot keep up", "the replication from %s", node,
			"Add storage nodes, or give the followers faster disks and networks. More gateways will not help.", "nodes slow-replicas"}
	case report.SlowNode:
		return remedy{"One node delays the others", "%s", node,
			"Stop or drain it, and check its host's CPU, memory, disks and network. More nodes will not help.", "nodes slow-replicas"}
	case report.TieringCPU:
		return remedy{"Tiering instances are short of CPU", "the CPU of %s", "a tiering instance",
			"Add tiering instances, or give them more CPU. More gateways will not help.", "topics hot"}
	case report.RemoteReads:
		return remedy{"Reads from the object store are slow", "%s", report.ObjectStore,
			"Scale the object store, or add tiering instances if their network is full. More gateways will not help.", "topics hot"}
	}
	return remedy{"A resource is saturated", "%s", plain(string(resource)), "A newer release of this command knows what to scale.", "gateways list"}
}

func resourceText(s report.Saturation) string {
	r := remedyFor(s.Resource)
	return fmt.Sprintf(r.what, cmp.Or(plain(s.Instance), r.some))
}

// DescribeSaturation names a saturated resource and its heaviest tenant.
func DescribeSaturation(s report.Saturation) string {
	if s.Resource == report.SlowNode {
		return slowNodeCause(resourceText(s))
	}
	text := "Clients are waiting for " + resourceText(s) + ", which is saturated."
	switch {
	case s.HeaviestTenant == "":
		return text
	case s.HeaviestShare == 0:
		return fmt.Sprintf("%s The heaviest tenant is %s.", text, plain(s.HeaviestTenant))
	}
	text = fmt.Sprintf("%s The heaviest tenant is %s, with %.0f%% of the load.", text, plain(s.HeaviestTenant), 100*s.HeaviestShare)
	switch s.Resource {
	case report.StorageLink, report.StorageCPU, report.StorageDisk, report.Followers: // Gateways do not see what coordinators write.
		return text + " That counts only records: if they are few, look for a flood of commits or rebalances."
	default:
		return text
	}
}

// checkOverload reports each resource for which clients are waiting, and says what to scale.
func checkOverload(f *facts, c *findings) {
	for _, s := range f.saturations {
		r := remedyFor(s.Resource)
		finding := Finding{
			Severity: Warning, Check: "overload", Summary: r.summary,
			Cause: DescribeSaturation(s), Next: r.next, Commands: []string{"chancery " + r.command},
		}
		if s.Resource == report.SlowNode {
			addSlowNode(f, c, s)
			continue
		}
		if s.Seconds < lastingOverload.Seconds() || f.narrowed() { // It may have nothing to do with a named topic or group.
			finding.Severity = Info
		}
		if len(s.Evidence) == 0 { // That is a tenant's view.
			finding.Next = "Have your clients do less, or ask the operator of the cluster for more capacity."
			finding.Commands = []string{"chancery clients list"}
		}
		c.add(finding, "", "saturated for %s", durationText(s.Seconds))
		for _, sentence := range s.Evidence {
			c.add(finding, "", "%s", f.said(sentence))
		}
	}
}
