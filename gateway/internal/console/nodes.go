package console

import (
	"context"
	"slices"
	"sync"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka/report"
)

// disk is a log directory with the used part of its volume.
type disk struct {
	kafkaadmin.LogDir
	UsedBytes  float64
	NearlyFull bool
}

const nearlyFullShare = 0.9

func nodes(r *request) (*page, error) {
	ctx, cancel := context.WithTimeout(r.Context(), sideTimeout)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	return &page{Template: "nodes", Title: "Nodes and disks", Data: fields{
		"Nodes": load(&wg, r, func(admin *kafkaadmin.Admin) ([]kafkaadmin.Node, error) { return admin.Nodes(ctx) }),
		"Disks": load(&wg, r, func(admin *kafkaadmin.Admin) (disks []disk, err error) {
			dirs, err := admin.LogDirs(ctx)
			for _, d := range dirs {
				used := number(d.TotalBytes) - number(d.FreeBytes)
				disks = append(disks, disk{d, used, share(used, d.TotalBytes) > nearlyFullShare})
			}
			return disks, err
		}),
		"Moves": load(&wg, r, func(admin *kafkaadmin.Admin) (*table[kafkaadmin.Move], error) {
			moves, err := admin.Reassignments(ctx)
			return paginate(r, moves, nil), err
		}),
		"Quorum": load(&wg, r, func(admin *kafkaadmin.Admin) ([]kafkaadmin.QuorumMember, error) {
			members, err := admin.Quorum(ctx)
			return slices.DeleteFunc(members, func(m kafkaadmin.QuorumMember) bool { return m.Role == "observer" }), err
		}),
		"Lagging":  loadReport(&wg, r, report.LaggingReplicas, report.Query{Limit: topRows}),
		"Services": loadReport(&wg, r, report.Services, report.Query{}),
		"Links":    loadReport(&wg, r, report.Reachability, report.Query{}),
		"May":      r.clusterRights(),
	}}, nil
}

func electLeaders(r *request) (*page, error) {
	elected, err := r.admin.ElectLeaders(r.Context(), false)
	return r.done(err, "/nodes", "All partitions have their preferred leader; %s moved.", formatCount(len(elected)))
}
