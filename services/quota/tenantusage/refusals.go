package tenantusage

import (
	"log/slog"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const logInterval = time.Minute

// refusals counts what one tenant was refused.
type refusals struct {
	counts tenant.Amounts
	logs   map[tenant.Limit]*ratelimit.Log
}

// note counts a refusal. Many responses have no room for a message, so the log names the limit.
func (r *refusals) note(logger *slog.Logger, name string, l tenant.Limit, limit, used int64) {
	r.counts[l]++
	if r.logs == nil {
		r.logs = map[tenant.Limit]*ratelimit.Log{}
	}
	if r.logs[l] == nil {
		r.logs[l] = &ratelimit.Log{}
	}
	if _, ok := r.logs[l].Allow(time.Now(), logInterval, 1); ok {
		logger.Warn("a tenant has reached a limit", "tenant", name, "key", l.Key(), "limit", limit, "used", used, "refusals", r.counts[l])
	}
}

// MetadataLimits does for a controller, whose limits need no reports, what a Meter does for other services: it logs refusals and
// has the metrics. It is safe for concurrent use.
type MetadataLimits struct {
	Logger *slog.Logger

	mu sync.Mutex
	// refusals are by the tenants' names, as the metrics are.
	refusals map[string]*refusals
}

// Refused counts and logs a refusal.
func (m *MetadataLimits) Refused(t *tenant.Tenant, l tenant.Limit, used int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.refusals == nil {
		m.refusals = map[string]*refusals{}
	}
	if m.refusals[t.Name] == nil {
		m.refusals[t.Name] = &refusals{}
	}
	m.refusals[t.Name].note(m.Logger, t.Name, l, t.Limits[l], used)
}

// Collect reports the metrics. Only the active controller may call it, so that the sum over all processes is a tenant's use.
func (m *MetadataLimits) Collect(to *telemetry.Scrape, image metadata.Reader) {
	for _, t := range image.Tenants().All() {
		var refused tenant.Amounts
		m.mu.Lock()
		if r := m.refusals[t.Name]; r != nil {
			refused = r.counts
		}
		m.mu.Unlock()
		for l, used := range metadata.LimitedUsage(image, t.Prefix) {
			if used != 0 || refused[l] != 0 {
				collect(to, t, tenant.Limit(l), used, refused[l])
			}
		}
	}
}
