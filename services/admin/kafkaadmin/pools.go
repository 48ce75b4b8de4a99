package kafkaadmin

import (
	"context"
	"errors"
	"slices"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// Pools are the pools of a cluster.
type Pools []report.Pool

// Pools is empty for Apache Kafka and for release 1.0, where everything is in the default pool.
func (a *Admin) Pools(ctx context.Context) (Pools, error) {
	result, err := report.Pools.Get(ctx, a.client, report.Query{})
	if errors.Is(err, report.ErrUnsupported) {
		return nil, nil
	}
	return result.Rows, err
}

// OfNode returns the pool of a storage node.
func (ps Pools) OfNode(id int32) nodepool.Name {
	return ps.find(func(p report.Pool) bool { return slices.Contains(p.Nodes, id) })
}

func (ps Pools) find(has func(report.Pool) bool) nodepool.Name {
	if i := slices.IndexFunc(ps, has); i >= 0 {
		return ps[i].Name
	}
	return nodepool.Default
}
