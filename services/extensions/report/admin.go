package report

import (
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
)

// The routes of a gateway's admin port that serve reports. They are older than the reports, and keep their JSON field names.
const (
	// TenantsPath returns []AdminTenant, UsagePath []Usage and BillPath []BillLine. The parameters are "tenant", "from" and "to".
	// POST to TenantsPath/NAME/ACTION applies its query as the changes, and returns the tenants after them.
	TenantsPath = "/tenants"
	UsagePath   = TenantsPath + "/usage"
	BillPath    = TenantsPath + "/bill"
	// ThrottlesPath returns one gateway's []AdminThrottle. The parameters "user" and "client-id" filter it.
	ThrottlesPath = "/quotas/status"
	// HistoryPath returns one gateway's AdminHistory for the JSON in the parameter "proposal".
	HistoryPath = "/quotas/usage"
)

// FilesPath is a route of every admin port. It returns the checksums of the files with which the process has started, by their paths.
const FilesPath = "/files"

// AdminTenant is a Tenant with the admin port's field names.
type AdminTenant struct {
	Name               string
	Topics, Partitions int
	Configs            map[string]string
	FormerPrincipals   []string       `json:",omitempty"`
	FormerListeners    []string       `json:",omitempty"`
	Mirror             *mirror.Tenant `json:",omitempty"`
}

// AdminThrottle is a Throttle with the admin port's field names.
type AdminThrottle struct {
	Gateway                       int32
	Quota, Clients, Entity, Scope string
	Limit, Rate, ClusterRate      float64
	Connections                   int
	ThrottleMs                    int64
	LastThrottled                 time.Time `json:",omitzero"`
	ThrottledSeconds              float64
	TotalLimit                    float64 `json:",omitempty"`
}

// AdminHistory is a History with the admin port's field names.
type AdminHistory struct {
	Gateway      int32
	ClusterScope bool
	Since        time.Time
	Incomplete   bool
	Rates        map[string]map[int64]float64
}
