package report

import (
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// The reports about tenants use TenantName, and need DescribeConfigs on the cluster. A tenant's client sees only its own tenant,
// and of its configs only the limits.
const (
	// Tenants lists the tenants by name.
	Tenants Kind[TenantQuery, Tenant] = "tenants"
	// TenantUsage lists each limit of each, with its use. It also uses InUse.
	TenantUsage Kind[UsageQuery, Usage] = "tenant-usage"
	// Bill lists the traffic and stored bytes by day and tenant. It also uses From and To.
	Bill Kind[BillQuery, BillLine] = "bill"
)

// TenantListeners lists each gateway's listeners in tenant.listener.names. It needs Describe on the cluster, and is refused to tenants.
const TenantListeners Kind[Query, Listener] = "tenant-listeners"

// Listener is what a client has to know of one gateway's listener.
type Listener struct {
	Name string `json:"name"`
	// Address is the advertised one.
	Address          string   `json:"address"`
	Protocol         string   `json:"protocol"`
	Mechanisms       []string `json:"mechanisms,omitempty"`
	NeedsCertificate bool     `json:"needs_certificate,omitempty"`
	// Pool is the gateway's. It is left out for the default one.
	Pool nodepool.Name `json:"pool,omitempty"`
	// Chain has the listener's certificate and its issuers in DER. It ends with the root, if the gateway has that.
	Chain [][]byte `json:"chain,omitempty"`
}

// Tenant is a tenant with its size.
type Tenant struct {
	Name       string            `json:"name"`
	Topics     int               `json:"topics"`
	Partitions int               `json:"partitions"`
	Configs    map[string]string `json:"configs"`
	// FormerPrincipals and FormerListeners are those that the tenant has lost, and that are not released. Only the operator is told.
	FormerPrincipals []string `json:"former_principals,omitempty"`
	FormerListeners  []string `json:"former_listeners,omitempty"`
	// Mirror is set if a link copies or has copied the tenant, or if it is fenced. A tenant's client is told only the state and the link.
	Mirror *mirror.Tenant `json:"mirror,omitempty"`
}

// Usage is how much of one limit a tenant uses.
type Usage struct {
	Tenant string `json:"tenant"`
	// Key is the limit's, such as max.connections. Used is -1 if unknown, and Limit is 0 for none.
	Key   string `json:"key"`
	Used  int64  `json:"used"`
	Limit int64  `json:"limit,omitempty"`
	// AtLeast means that Used may leave out what a storage node that is down has.
	AtLeast bool        `json:"at_least,omitempty"`
	Unit    tenant.Unit `json:"unit,omitempty"`
	// Default means that the operator has not set the limit.
	Default bool `json:"default,omitempty"`
}

// NearLimit is the share of a limit from which operators are warned.
const NearLimit = 0.8

// IsNearLimit reports whether the tenant will soon be refused something, or is already. A rate only slows it down.
func (u Usage) IsNearLimit() bool {
	return u.Limit > 0 && !u.Unit.IsRate() && float64(u.Used) >= NearLimit*float64(u.Limit)
}

// BillDays is how many days the bill keeps. It counts days with entries, so that a wrong clock cannot erase the bill.
const BillDays = 100

// BillLine is what one tenant used on one day. The metadata log stores it in this JSON.
type BillLine struct {
	Day    string `json:"day"`
	Tenant string `json:"tenant"`
	// Prefix distinguishes tenants that had the same name.
	Prefix        string `json:"prefix"`
	BytesIn       int64  `json:"bytes_in"`
	BytesOut      int64  `json:"bytes_out"`
	ColdReadBytes int64  `json:"cold_read_bytes"`
	Requests      int64  `json:"requests"`
	// The stored bytes are the day's peaks.
	StoredLocalBytes  int64 `json:"stored_local_bytes"`
	StoredRemoteBytes int64 `json:"stored_remote_bytes"`
	// CrossZoneBytes are the records that went between zones.
	CrossZoneBytes ZoneBytes `json:"cross_zone_bytes,omitzero"`
}

// CheckDays validates From and To.
func (q *BillQuery) CheckDays() error {
	for _, day := range []string{q.From, q.To} {
		if _, err := time.Parse(time.DateOnly, day); day != "" && err != nil {
			return errcode.InvalidRequest.Errorf("invalid day %.40q: expected YYYY-MM-DD, such as 2026-01-31", day)
		}
	}
	if q.To != "" && q.From > q.To {
		return errcode.InvalidRequest.Errorf("the first day %s is after the last day %s", q.From, q.To)
	}
	return nil
}
