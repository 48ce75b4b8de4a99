package syncer

import (
	"context"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// readGroups returns the offsets of the link's groups at the source. Of the link's whole tenants it reads those for which hasTenant is true.
//
// Share groups need a correction, because the stored start offset lags behind a group's last acknowledgements until there are further ones. So
// readGroups reads the partitions' ends, and then the groups' lag again. A group without lag has finished all records below those ends, and
// f.drained remembers that. If the end less the lag later falls below the remembered offset, the group was reset, and the offset is forgotten.
func (f *offsetFollower) readGroups(ctx context.Context, hasTenant func(tenant.Prefix) bool) (*groupView, error) {
	v, err := f.remote.groups(ctx, f.link, hasTenant)
	partitions := map[kafka.TopicPartition]bool{}
	for _, lags := range v.lags {
		for p := range lags {
			partitions[p] = true
		}
	}
	if len(partitions) == 0 {
		return v, err
	}
	// Without an end, the start offset holds.
	ends, _ := f.remote.listOffsets(ctx, slices.Collect(maps.Keys(partitions)), mirror.Latest, storage.ReadUncommitted)
	groups := slices.Collect(maps.Keys(v.lags))
	later := newGroupView(groups)
	drained := f.drained.Where(func(g plan.Group, _ kafka.TopicPartition) bool {
		p := f.link.TenantOf(g.Name)
		return f.copies(p) && !hasTenant(p)
	})
	f.remote.fetchOffsets(ctx, later, groups, false)
	for g, lags := range later.lags {
		for p, lag := range lags {
			finished := f.drained[g][p]
			if lag.Offset == 0 {
				finished.Offset = ends[p]
			}
			if ends[p]-lag.Offset >= finished.Offset {
				drained.Set(g, p, finished)
				v.offsets.Set(g, p, plan.Committed{Offset: max(later.offsets[g][p].Offset, finished.Offset)})
			}
		}
	}
	f.drained = drained
	return v, err
}
