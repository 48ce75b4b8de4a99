package report

import "time"

// The reports about quotas cover all gateways. Like DescribeClientQuotas, they need DescribeConfigs on the cluster.
const (
	// Throttles lists the quotas and tenant rates that are in use or have throttled in the last hour, for each gateway, the most
	// recently throttled first. It uses User and ClientID. A client without the right sees the limits that its own user is under,
	// except those of client ids that it does not name.
	Throttles Kind[ThrottlesQuery, Throttle] = "throttles"
	// QuotaHistory has a row for each gateway. It needs Proposal.
	QuotaHistory Kind[QuotaHistoryQuery, History] = "quota-history"
	// QuotaScope has one row, from the gateway that answers.
	QuotaScope Kind[Query, Scope] = "quota-scope"
)

// Scope says how many times clients can use their quotas.
type Scope struct {
	// Cluster means quota.scope=cluster. Otherwise each of the gateways grants a whole quota.
	Cluster  bool `json:"cluster"`
	Gateways int  `json:"gateways"`
}

// Throttle is the state of one limit at one gateway.
type Throttle struct {
	Gateway int32 `json:"gateway"`
	// Quota is Kafka's key, such as producer_byte_rate, or a tenant's, such as produce.byte.rate.
	Quota string `json:"quota"`
	// Clients share the limit, which is set on Entity. Both are like `user="alice" client-id=<default>` or `tenant=acme`.
	Clients string `json:"clients"`
	Entity  string `json:"set_on"`
	// Scope is "broker" or "cluster".
	Scope string `json:"scope"`
	// Limit and the rates are in the quota's unit. Rate is this gateway's; ClusterRate is 0 in the scope "broker".
	Limit       float64 `json:"limit"`
	Rate        float64 `json:"rate"`
	ClusterRate float64 `json:"cluster_rate"`
	Connections int     `json:"connections"`
	// ThrottleMs is the latest throttle time, from LastThrottled, which is zero for never.
	ThrottleMs    int64     `json:"throttle_ms"`
	LastThrottled time.Time `json:"last_throttled,omitzero"`
	// ThrottledSeconds sums the waits of all connections.
	ThrottledSeconds float64 `json:"throttled_seconds"`
	// TotalLimit is what the clients can use at all gateways together.
	TotalLimit float64 `json:"total_limit,omitempty"`
}

// Proposal is a quota that is not set yet.
type Proposal struct {
	// The entity has a user, a client id or both, each by name or as the default.
	User            *string `json:"user,omitempty"`
	ClientID        *string `json:"client_id,omitempty"`
	DefaultUser     bool    `json:"default_user,omitempty"`
	DefaultClientID bool    `json:"default_client_id,omitempty"`
	Quota           string  `json:"quota"`
	Value           float64 `json:"value"`
}

// History is the past usage, at one gateway, of the clients to which a Proposal would apply.
type History struct {
	Gateway      int32     `json:"gateway"`
	ClusterScope bool      `json:"cluster_scope"`
	Since        time.Time `json:"since"`
	// Incomplete means that there were too many clients to record all.
	Incomplete bool `json:"incomplete"`
	// Rates maps each group of clients to its mean rate in each slot of 10 seconds, by the slot's start in Unix seconds.
	Rates map[string]map[int64]float64 `json:"rates"`
}
