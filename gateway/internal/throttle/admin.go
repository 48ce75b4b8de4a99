package throttle

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"

	"chancery.example/chancery.git/services/lib/clientquota"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/telemetry"
)

// Offer adds the quota routes to an admin port.
func (m *Manager) Offer(admin *telemetry.Admin) {
	admin.Handle("GET "+clientquota.StatusPath, telemetry.Observe, m.serveStatus)
	admin.Handle("GET "+clientquota.UsagePath, telemetry.Inspect, m.serveUsage)
}

func (m *Manager) snapshot() []*limiter {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.limiters))
}

func (m *Manager) serveStatus(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	covers := func(part metadata.QuotaName, parameter string) bool {
		return !part.Set || !query.Has(parameter) || part.Name == clientquota.Shorten(query.Get(parameter))
	}
	all := []clientquota.Status{}
	for _, l := range m.snapshot() {
		if covers(l.key.Group.User, "user") && covers(l.key.Group.ClientID, "client-id") {
			all = append(all, l.status(m.gatewayID))
		}
	}
	writeJSON(w, all)
}

func (m *Manager) serveUsage(w http.ResponseWriter, r *http.Request) {
	var p clientquota.Proposal
	if err := json.Unmarshal([]byte(r.URL.Query().Get("proposal")), &p); err != nil {
		http.Error(w, "proposal: "+err.Error(), http.StatusBadRequest)
		return
	}
	resource := slices.Index(clientQuotas[:Mutations], p.Quota)
	if resource < 0 {
		http.Error(w, "usage is recorded only for producer_byte_rate, consumer_byte_rate and request_percentage", http.StatusBadRequest)
		return
	}
	image, proposed := m.deps.Image(), map[string]float64{p.Quota: p.Value}
	lookup := func(e metadata.QuotaEntity) map[string]float64 {
		if e == p.Entity {
			return proposed
		}
		return image.ClientQuota(e)
	}
	h := m.history.read(m.deps.Now(), Resource(resource), func(who Identity) (string, bool) {
		match, ok := clientquota.Resolve(lookup, p.Quota, who.User, who.ClientID)
		return clientquota.Describe(match.Group), ok && match.Entity == p.Entity
	})
	h.Gateway, h.ClusterScope = m.gatewayID, m.clusterScope
	writeJSON(w, h)
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // It fails only if the caller has gone.
}
