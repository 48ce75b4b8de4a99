package console

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// nodeRow is a storage node. It shows as draining until its last replica has moved, and then as drained, when it can be stopped. A fenced
// node shows as down. Silent means that it has not answered, although it is not fenced.
type nodeRow struct {
	kafkaadmin.Node
	Silent bool
}

func nodes(r *request) (*page, error) {
	ctx, cancel := context.WithTimeout(r.Context(), sideTimeout)
	defer cancel()
	listed := load(r, func(admin *kafkaadmin.Admin) ([]kafkaadmin.Node, error) { return admin.Nodes(ctx) })
	disks := load(r, func(admin *kafkaadmin.Admin) ([]kafkaadmin.LogDir, error) { return admin.LogDirs(ctx) })
	processes := load(r, func(admin *kafkaadmin.Admin) (kafkaadmin.Processes, error) { return admin.Processes(ctx), nil })
	quorum := load(r, func(admin *kafkaadmin.Admin) ([]kafkaadmin.QuorumMember, error) {
		members, err := admin.Quorum(ctx)
		return slices.DeleteFunc(members, func(m kafkaadmin.QuorumMember) bool { return m.Role == "observer" }), err
	})
	data := fields{
		"Nodes": listed, "Disks": disks, "Processes": processes, "Quorum": quorum,
		"Moves": load(r, func(admin *kafkaadmin.Admin) (*table[kafkaadmin.Move], error) {
			moves, err := admin.Reassignments(ctx)
			slices.SortStableFunc(moves, byShownName(r, func(m kafkaadmin.Move) string { return m.Topic }))
			return paginate(r, moves, nil), err
		}),
		"Lagging":  loadReport(r, report.LaggingReplicas, report.TopicsQuery{Query: report.Query{Limit: topRows}}),
		"Services": loadReport(r, report.Services, report.Query{}),
		"Links":    loadReport(r, report.Reachability, report.Query{}),
		"Names":    r.gatewayNames(),
		"Pools":    loadReport(r, report.Pools, report.Query{}),
		"May":      r.clusterRights(),
	}
	r.loading.Wait()
	processes.Value.AddDrains(listed.Value)
	processes.Value.AddPools(listed.Value)
	data["Rows"] = lists.Map(listed.Value, func(n kafkaadmin.Node) nodeRow {
		hasAnswered := slices.ContainsFunc(disks.Value, func(d kafkaadmin.LogDir) bool { return d.Node == n.ID })
		return nodeRow{n, !n.Fenced && !hasAnswered && isOutage(disks.Err)}
	})
	// Without an active controller nothing is fenced, so dead processes would show as running.
	data["StatesUnknown"] = isOutage(quorum.Err)
	return &page{Template: "nodes", Title: "Nodes and disks", Data: data}, nil
}

// isOutage tells a failure from a missing permission.
func isOutage(err error) bool { return err != nil && deniedOn(err) == "" }

func electLeaders(r *request) (*page, error) {
	elected, err := r.admin.ElectLeaders(r.Context(), false)
	if err != nil && (len(elected) > 0 || errors.Is(err, kerr.PreferredLeaderNotAvailable)) && !kafkaadmin.Unanswered(err) {
		return r.doneBut(err, nil, "/nodes", "%s moved to the preferred leader, but not all could.", plural(len(elected), "partition"))
	}
	return r.done(err, "/nodes", "All partitions have their preferred leader; %s moved.", formatCount(len(elected)))
}
