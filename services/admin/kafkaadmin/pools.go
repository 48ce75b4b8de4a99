package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/planner"
)

// Pools are the pools of a cluster.
type Pools []report.Pool

// Pools is empty for Apache Kafka, where everything is in the default pool.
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

// poolsOfTopics returns a function that gives the pool in which the replicas of a topic belong.
func (a *Admin) poolsOfTopics(ctx context.Context, pools Pools) (func(topic string) nodepool.Name, error) {
	if len(pools) < 2 {
		return func(string) nodepool.Name { return nodepool.Default }, nil
	}
	tenants, err := report.Tenants.Get(ctx, a.client, report.TenantQuery{})
	owners := lists.Index(tenants.Rows, func(t report.Tenant) (string, string) { return t.Configs[tenant.PrefixKey], t.Name })
	return func(topic string) nodepool.Name {
		owner := owners[string(tenant.PrefixOf(topic))]
		return pools.find(func(p report.Pool) bool {
			return internaltopic.Is(topic) && p.InternalTopics || slices.Contains(p.StorageTenants, owner)
		})
	}, err
}

// addPools tells the planner of the pools. A user who may not see them plans without, and the controller keeps to them all the same.
func (a *Admin) addPools(ctx context.Context, cluster *planner.Cluster, topics []Topic) error {
	pools, _ := a.Pools(ctx)
	poolOf, err := a.poolsOfTopics(ctx, pools)
	for i := range cluster.Nodes {
		cluster.Nodes[i].Pool = pools.OfNode(cluster.Nodes[i].ID)
	}
	for i := range topics {
		cluster.Topics[i].Pool = poolOf(topics[i].Name)
	}
	return err
}

// PoolMove is what is left to do until a tenant's topics are in their storage pool.
type PoolMove struct {
	balance.Assigned
	Pool nodepool.Name
	// Paused means that the balancer begins no move.
	Paused bool
}

// PoolMove asks the balancer what it takes to bring a tenant's topics into a pool.
func (a *Admin) PoolMove(ctx context.Context, t report.Tenant, pool nodepool.Name) (PoolMove, error) {
	assignment := balance.Assignment{Tenant: tenant.Prefix(t.Configs[tenant.PrefixKey]), Pool: pool}
	status, err := a.Balancer(ctx, &balance.Preview{Assign: &assignment}, 1)
	if err != nil || status.Assigned == nil {
		return PoolMove{}, cmp.Or(err, errors.New("the balancer has not said how much there is to copy"))
	}
	return PoolMove{*status.Assigned, pool, status.Paused}, nil
}

// PoolLoad is a pool with the load of its storage nodes.
type PoolLoad struct {
	report.Pool
	// These are nil if the balancer has not answered. BytesPerSec is what clients write and read.
	StoredBytes   *int64 `json:"stored_bytes"`
	CapacityBytes *int64 `json:"capacity_bytes"`
	BytesPerSec   *int64 `json:"bytes_per_sec"`
}

// WithLoads adds what the balancer knows, if it answers in good time.
func (a *Admin) WithLoads(ctx context.Context, pools Pools) []PoolLoad {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	status, err := a.Balancer(ctx, nil, 1)
	return lists.Map(pools, func(p report.Pool) PoolLoad {
		if err != nil {
			return PoolLoad{Pool: p}
		}
		var stored, capacity, perSec int64
		for _, n := range status.Nodes {
			if n.Pool == p.Name {
				stored += n.Now.Bytes
				capacity += n.TotalBytes
				perSec += int64(n.Now.LeaderBytesPerSec)
			}
		}
		return PoolLoad{p, &stored, &capacity, &perSec}
	})
}
