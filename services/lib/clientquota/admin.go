package clientquota

import (
	"time"

	"chancery.example/chancery.git/services/lib/metadata"
)

// The routes of a gateway's admin port.
const (
	// StatusPath returns []Status. The parameters "user" and "client-id" filter it.
	StatusPath = "/quotas/status"
	// UsagePath returns the History for the Proposal in the parameter "proposal", as JSON.
	UsagePath = "/quotas/usage"
)

// SlotLength is the resolution of a History.
const SlotLength = 10 * time.Second

// Status is the state of one quota at one gateway.
type Status struct {
	Gateway int32
	Quota   string
	// Clients share the quota, which is configured on Entity. Both are formatted by Describe.
	Clients, Entity string
	// Scope is "broker" or "cluster".
	Scope string
	// Limit and the rates are in the quota's unit. Rate is this gateway's.
	Limit, Rate, ClusterRate float64
	Connections              int
	// ThrottleMs is the latest throttle time, from LastThrottled.
	ThrottleMs    int64
	LastThrottled time.Time `json:",omitzero"`
	// ThrottledSeconds sums the waits of all connections.
	ThrottledSeconds float64
}

// Proposal is a quota that is not set yet.
type Proposal struct {
	Entity metadata.QuotaEntity
	Quota  string
	Value  float64
}

// History is the past usage of the clients to which a Proposal would apply.
type History struct {
	Gateway      int32
	ClusterScope bool
	Since        time.Time
	// Incomplete means that there were too many clients to record all.
	Incomplete bool
	// Rates maps each group of clients to its mean rate in each slot, by the slot's start in Unix seconds.
	Rates map[string]map[int64]float64
}
