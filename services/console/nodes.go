package console

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

func nodes(r *request) (*page, error) {
	ctx, cancel := context.WithTimeout(r.Context(), sideTimeout)
	defer cancel()
	defer r.loading.Wait() // The panels need the context.
	return &page{Template: "nodes", Title: "Nodes and disks", Data: fields{
		"Nodes": load(r, func(admin *kafkaadmin.Admin) ([]kafkaadmin.Node, error) { return admin.Nodes(ctx) }),
		"Disks": load(r, func(admin *kafkaadmin.Admin) ([]kafkaadmin.LogDir, error) { return admin.LogDirs(ctx) }),
		"Moves": load(r, func(admin *kafkaadmin.Admin) (*table[kafkaadmin.Move], error) {
			moves, err := admin.Reassignments(ctx)
			slices.SortStableFunc(moves, byShownName(r, func(m kafkaadmin.Move) string { return m.Topic }))
			return paginate(r, moves, nil), err
		}),
		"Quorum": load(r, func(admin *kafkaadmin.Admin) ([]kafkaadmin.QuorumMember, error) {
			members, err := admin.Quorum(ctx)
			return slices.DeleteFunc(members, func(m kafkaadmin.QuorumMember) bool { return m.Role == "observer" }), err
		}),
		"Processes": load(r, func(admin *kafkaadmin.Admin) (kafkaadmin.Processes, error) { return admin.Processes(ctx), nil }),
		"Lagging":   loadReport(r, report.LaggingReplicas, report.Query{Limit: topRows}),
		"Services":  loadReport(r, report.Services, report.Query{}),
		"Links":     loadReport(r, report.Reachability, report.Query{}),
		"Names":     r.gatewayNames(),
		"May":       r.clusterRights(),
	}}, nil
}

func electLeaders(r *request) (*page, error) {
	elected, err := r.admin.ElectLeaders(r.Context(), false)
	return r.done(err, "/nodes", "All partitions have their preferred leader; %s moved.", formatCount(len(elected)))
}
