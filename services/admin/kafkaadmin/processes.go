package kafkaadmin

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// Processes adds to the lists of nodes what Kafka's protocol does not say.
type Processes []report.Process

// Processes is empty for Apache Kafka, an older gateway, or a user who may not see them. The lists work all the same.
func (a *Admin) Processes(ctx context.Context) Processes {
	result, _ := report.Processes.Get(ctx, a.client, report.Query{})
	return result.Rows
}

// Setup is zero for an unknown process.
func (ps Processes) Setup(kind string, id int32) report.Setup {
	for _, p := range ps {
		if p.Kind == kind && p.ID == id {
			return p.Setup
		}
	}
	return report.Setup{}
}

// AddDrains marks the nodes that are leaving, or demoted.
func (ps Processes) AddDrains(nodes []Node) {
	drains := lists.Index(lists.Filter(ps, func(p report.Process) bool { return p.Kind == report.NodeKind }),
		func(p report.Process) (int32, report.Drain) { return p.ID, p.Drain })
	demoted := ps.Demoted()
	for i := range nodes {
		nodes[i].Drain = drains[nodes[i].ID]
		nodes[i].Demoted = slices.Contains(demoted, nodes[i].ID)
	}
}

// Demoted returns the nodes that lead only where no other can.
func (ps Processes) Demoted() []int32 {
	return lists.Pick(ps, func(p report.Process) (int32, bool) { return p.ID, p.Demoted })
}

// AddPools gives the nodes their pools.
func (ps Processes) AddPools(nodes []Node) {
	for _, p := range ps {
		if i := slices.IndexFunc(nodes, func(n Node) bool { return n.ID == p.ID }); i >= 0 && p.Kind == report.NodeKind {
			nodes[i].Pool = p.Pool
		}
	}
}
