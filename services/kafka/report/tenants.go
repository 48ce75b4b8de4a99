package report

import (
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// The reports about tenants use TenantName, and need DescribeConfigs on the cluster. A tenant's client sees only its own tenant,
// and of its configs only the limits.
const (
	// Tenants lists the tenants by name.
	Tenants Kind[Tenant] = "tenants"
	// TenantUsage lists the connections, groups and stored bytes of each.
	TenantUsage Kind[Usage] = "tenant-usage"
	// Bill lists the traffic and stored bytes by day and tenant. It also uses From and To.
	Bill Kind[BillLine] = "bill"
)

// Tenant is a tenant with its size.
type Tenant struct {
	Name       string            `json:"name"`
	Topics     int               `json:"topics"`
	Partitions int               `json:"partitions"`
	Configs    map[string]string `json:"configs"`
}

// Usage is how much of one limit a tenant uses.
type Usage struct {
	Tenant string `json:"tenant"`
	// Key is the limit's, such as max.connections. Limit is 0 for none.
	Key   string `json:"key"`
	Used  int64  `json:"used"`
	Limit int64  `json:"limit,omitempty"`
}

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
}

// CheckDays validates From and To.
func (q *Query) CheckDays() error {
	for _, day := range []string{q.From, q.To} {
		if _, err := time.Parse(time.DateOnly, day); day != "" && err != nil {
			return errcode.InvalidRequest.Errorf("invalid day %.40q: want YYYY-MM-DD, such as 2026-01-31", day)
		}
	}
	if q.To != "" && q.From > q.To {
		return errcode.InvalidRequest.Errorf("the first day %s is after the last day %s", q.From, q.To)
	}
	return nil
}
