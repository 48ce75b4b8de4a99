// Package tenantusage adds up what each tenant holds and has used over all processes, for its limits and its bill.
//
// Each process has a Meter, which reports to the Census of the active controller and gets the totals back. Levels are soft state,
// rebuilt from reports. Traffic goes into the bill, which is in the metadata log. The package must never delay a client for a
// rate: package fairshare does that.
package tenantusage

import (
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	reportInterval = 500 * time.Millisecond
	// silenceTime is how long a process's last report counts.
	silenceTime = 5 * time.Second
	// learningTime is how long a new Census may lack the reports of some processes.
	learningTime = 3 * time.Second
)

// billInterval grows with the number of tenants, which keeps a gateway to about ten metadata records a second.
func billInterval(tenants *tenant.Set) time.Duration {
	return max(2*silenceTime, time.Duration(len(tenants.All()))*100*time.Millisecond)
}

// Level is something of which a tenant holds an amount.
type Level int

// The levels.
const (
	Connections Level = iota
	Groups
	LocalBytes
	RemoteBytes
	levels
)

// Key returns the config key of the level's limit.
func (l Level) Key() string {
	return [levels]string{"max.connections", "max.groups", "max.local.bytes", "max.remote.bytes"}[l]
}

// Limit returns a tenant's limit; 0 without one, or for nil.
func (l Level) Limit(t *tenant.Tenant) int64 {
	if t == nil {
		return 0
	}
	return Levels{t.Limits.Connections, t.Limits.Groups, t.Limits.LocalBytes, t.Limits.RemoteBytes}[l]
}

// Levels has an amount for each Level.
type Levels [levels]int64

func levelsOf(p *controllerv1.TenantLevels) Levels {
	return Levels{p.GetConnections(), p.GetGroups(), p.GetLocalBytes(), p.GetRemoteBytes()}
}

func (l Levels) proto() *controllerv1.TenantLevels {
	return &controllerv1.TenantLevels{Connections: l[Connections], Groups: l[Groups], LocalBytes: l[LocalBytes], RemoteBytes: l[RemoteBytes]}
}
