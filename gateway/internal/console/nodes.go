package console

import (
	"context"
	"slices"
	"sync"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/kafkaadmin"
)

// disk is a log directory with the used part of its volume.
type disk struct {
	kafkaadmin.LogDir
	UsedBytes  float64
	NearlyFull bool
}

const nearlyFullShare = 0.85

func nodes(r *request) (*page, error) {
	ctx := r.Context()
	var wg sync.WaitGroup
	defer wg.Wait()
	return &page{Template: "nodes", Title: "Nodes and disks", Data: fields{
		"Nodes": load(&wg, func() ([]kafkaadmin.Node, error) { return r.admin.Nodes(ctx) }),
		"Disks": load(&wg, func() (disks []disk, err error) {
			dirs, err := r.admin.LogDirs(ctx)
			for _, d := range dirs {
				used := number(d.TotalBytes) - number(d.FreeBytes)
				disks = append(disks, disk{d, used, share(used, d.TotalBytes) > nearlyFullShare})
			}
			return disks, err
		}),
		"Moves": load(&wg, func() (*table[kafkaadmin.Move], error) {
			ctx, cancel := context.WithTimeout(ctx, retryTimeout) // The page matters most when the quorum is lost.
			defer cancel()
			moves, err := r.admin.Reassignments(ctx)
			return paginate(r, moves, nil), err
		}),
		"Quorum": load(&wg, func() ([]kafkaadmin.QuorumMember, error) {
			ctx, cancel := context.WithTimeout(ctx, retryTimeout)
			defer cancel()
			members, err := r.admin.Quorum(ctx)
			return slices.DeleteFunc(members, func(m kafkaadmin.QuorumMember) bool { return m.Role == "observer" }), err
		}),
		"Lagging":  loadReport(&wg, r, report.LaggingReplicas, report.Query{Limit: 2 * topRows}),
		"Services": loadReport(&wg, r, report.Services, report.Query{}),
		"May":      r.clusterRights(),
	}}, nil
}

func electLeaders(r *request) (*page, error) {
	elected, err := r.admin.ElectLeaders(r.Context(), false)
	return r.done(err, "/nodes", "All partitions have their preferred leader; %s moved.", formatCount(len(elected)))
}
