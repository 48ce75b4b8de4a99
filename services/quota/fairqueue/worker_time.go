package fairqueue

import (
	"maps"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// WorkerTime divides the time of background workers, such as the cleaner's threads: the tenant that has had the least goes next. A tenant
// without work saves nothing up. The zero value is ready. It is not safe for concurrent use.
type WorkerTime struct {
	// least is the usage of the tenant that went last. All tenants count as having had that much, and more lists those above it.
	least time.Duration
	more  map[tenant.Prefix]time.Duration
}

// Usage returns the time by which a tenant is compared with the others.
func (w *WorkerTime) Usage(who tenant.Prefix) time.Duration { return max(w.more[who], w.least) }

// Begin is called for the waiting tenant with the lowest usage, when its work begins.
func (w *WorkerTime) Begin(who tenant.Prefix) {
	if w.more[who] <= w.least {
		return
	}
	w.least = w.more[who]
	maps.DeleteFunc(w.more, func(_ tenant.Prefix, usage time.Duration) bool { return usage <= w.least })
}

// Charge adds the time of work that has ended.
func (w *WorkerTime) Charge(who tenant.Prefix, took time.Duration) {
	if w.more == nil {
		w.more = map[tenant.Prefix]time.Duration{}
	}
	w.more[who] = w.Usage(who) + took
}
