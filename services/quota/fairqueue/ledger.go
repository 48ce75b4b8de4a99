package fairqueue

import (
	"maps"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// Ledger divides the time of background workers, such as the cleaner's threads: the tenant that has had the least goes next. A tenant
// without work saves nothing up. The zero value is ready. It is not safe for concurrent use.
type Ledger struct {
	// least is the usage of the tenant that went last. All tenants count as having had that much, and more lists those above it.
	least time.Duration
	more  map[tenant.Prefix]time.Duration
}

// Usage returns the time by which a tenant is compared with the others.
func (l *Ledger) Usage(who tenant.Prefix) time.Duration { return max(l.more[who], l.least) }

// Begin is called for the waiting tenant with the lowest usage, when its work begins.
func (l *Ledger) Begin(who tenant.Prefix) {
	if l.more[who] <= l.least {
		return
	}
	l.least = l.more[who]
	maps.DeleteFunc(l.more, func(_ tenant.Prefix, usage time.Duration) bool { return usage <= l.least })
}

// Charge adds the time of work that has ended.
func (l *Ledger) Charge(who tenant.Prefix, took time.Duration) {
	if l.more == nil {
		l.more = map[tenant.Prefix]time.Duration{}
	}
	l.more[who] = l.Usage(who) + took
}
