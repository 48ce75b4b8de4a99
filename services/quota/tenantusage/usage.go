// Package tenantusage adds up what each tenant holds and has used over all processes, for its limits and its bill.
//
// Each process has a Meter, which reports to the Census of the active controller and gets the totals back. Amounts are soft state,
// rebuilt from reports. Traffic goes into the bill, which is in the metadata log. The package must never delay a client for a
// rate: package quotashare does that.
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
	// rateInterval is how often the use of the rates is measured.
	rateInterval = 5 * time.Second
)

// billInterval grows with the number of tenants, which keeps a gateway to about ten metadata records a second.
func billInterval(tenants *tenant.Set) time.Duration {
	return max(2*silenceTime, time.Duration(len(tenants.All()))*100*time.Millisecond)
}

// firstUnnamed is the first limit without a field of its own in a report.
const firstUnnamed = tenant.RemoteBytes + 1

func amountsOf(p *controllerv1.TenantLevels) tenant.Amounts {
	a := tenant.Amounts{
		tenant.Connections: p.GetConnections(), tenant.Groups: p.GetGroups(),
		tenant.LocalBytes: p.GetLocalBytes(), tenant.RemoteBytes: p.GetRemoteBytes(),
	}
	copy(a[firstUnnamed:], p.GetMore())
	return a
}

func protoOf(a *tenant.Amounts) *controllerv1.TenantLevels {
	more := a[firstUnnamed:]
	for len(more) > 0 && more[len(more)-1] == 0 {
		more = more[:len(more)-1]
	}
	return &controllerv1.TenantLevels{
		Connections: a[tenant.Connections], Groups: a[tenant.Groups], LocalBytes: a[tenant.LocalBytes], RemoteBytes: a[tenant.RemoteBytes],
		More: append([]int64(nil), more...),
	}
}
