package report

import "chancery.example/chancery.git/services/kafka/nodepool"

// The reports about pools need Describe on the cluster, and are refused to tenants.
const (
	// Pools lists the pools by name, the default one first. A cluster without pools has only that one.
	Pools Kind[Query, Pool] = "pools"
	// PinnedConnections lists the connections that a tenant's server name leads to a gateway outside the tenant's pool.
	PinnedConnections Kind[Query, Pinned] = "pinned-connections"
)

// Pool is a pool with its members and those that use it.
type Pool struct {
	Name nodepool.Name `json:"name"`
	// Nodes are the ids of its storage nodes. LiveNodes counts those that are not fenced, and Zones are those of all.
	Nodes     []int32  `json:"nodes"`
	LiveNodes int      `json:"live_nodes"`
	Zones     []string `json:"zones"`
	// Gateways are the ids of its gateways. LiveGateways counts those that take clients.
	Gateways     []int32 `json:"gateways"`
	LiveGateways int     `json:"live_gateways"`
	// Addresses are those of its gateways' listeners.
	Addresses []string `json:"addresses"`
	// StorageTenants have it as their storage.pool, and GatewayTenants as their gateway.pool.
	StorageTenants []string `json:"storage_tenants"`
	GatewayTenants []string `json:"gateway_tenants"`
	// InternalTopics means that it is the internal.topics.pool.
	InternalTopics bool `json:"internal_topics"`
	// MaxReplicationFactor is the highest among its topics.
	MaxReplicationFactor int `json:"max_replication_factor"`
	// Misplaced counts the replicas of its topics that are still on the nodes of other pools.
	Misplaced int `json:"misplaced_replicas"`
}

// Pinned counts the connections of one tenant to one gateway. Only DNS can move them.
type Pinned struct {
	Tenant      string        `json:"tenant"`
	ServerName  string        `json:"server_name"`
	GatewayPool nodepool.Name `json:"gateway_pool"`
	TenantPool  nodepool.Name `json:"tenant_pool"`
	Connections int           `json:"connections"`
}
