package throttle

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// This file has a gateway's part of two reports. Throttles lists the limits in use, with their rates and when they last held a client back.
// History serves the dry run of a quota: it returns what the clients that a proposed quota would cover have used lately.

// Throttles is this gateway's part of report.Throttles. The query's User is a stored name; the rows have the tenant's names.
func (m *Manager) Throttles(_ context.Context, q report.ThrottlesQuery) report.Result[report.Throttle] {
	var user, clientID *string
	if q.User != "" {
		user = &q.User
	}
	if q.ClientID != "" {
		clientID = new(cmp.Or(q.Tenant, tenant.PrefixOf(q.User)).Add(q.ClientID))
	}
	return report.Result[report.Throttle]{Rows: m.Matching(q.Tenant, user, clientID)}
}

// statuses yields the limiters whose limits are still set, with the current values. Only a request updates a limiter's own.
func (m *Manager) statuses(viewer tenant.Prefix, selects func(Key) bool) iter.Seq2[Key, report.Throttle] {
	m.mu.Lock()
	all := slices.Collect(maps.Values(m.limiters))
	m.mu.Unlock()
	return func(yield func(Key, report.Throttle) bool) {
		image := m.deps.Image()
		gateways := LiveGateways(image)
		for _, l := range all {
			if !selects(l.key) {
				continue
			}
			s := l.status(m.gatewayID, viewer)
			s.Limit = m.configured(image, l)
			s.TotalLimit = s.Limit
			if s.Scope == "broker" && l.resource != Mutations {
				s.TotalLimit *= float64(gateways)
			}
			if s.Limit > 0 && !yield(l.key, s) {
				return
			}
		}
	}
}

// LiveGateways counts the gateways to which clients are sent. The caller's is one, even before it has registered.
func LiveGateways(image metadata.Reader) int {
	live := 0
	for _, gateway := range image.Services(metadata.Gateway) {
		if gateway.TakesClients() {
			live++
		}
	}
	return max(live, 1)
}

// configured returns the value of a limiter's limit in an image; 0 if it has been removed.
func (m *Manager) configured(image metadata.Reader, l *limiter) float64 {
	if t := image.Tenants().Get(l.key.Prefix); t != nil && l.key.Tenant != "" {
		for _, limit := range tenantLimits(t, m.Tally(t.Prefix).NearlyFullRate()) {
			if limit.Key == l.key {
				return limit.PerSecond
			}
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return image.ClientQuota(l.entity)[l.key.Quota]
}

// Matching lists the limits that can apply to a user and a client id; nil matches all.
func (m *Manager) Matching(viewer tenant.Prefix, user, clientID *string) (rows []report.Throttle) {
	covers := func(part metadata.QuotaName, name *string) bool {
		return !part.Set || name == nil || part.Name == clientquota.Shorten(*name)
	}
	selects := func(k Key) bool {
		visible := viewer.Owns(string(k.Prefix)) && (user == nil || tenant.PrefixOf(*user) == k.Prefix)
		return visible && covers(k.Group.User, user) && covers(k.Group.ClientID, clientID)
	}
	for _, s := range m.statuses(viewer, selects) {
		rows = append(rows, s)
	}
	return rows
}

// History is this gateway's part of report.QuotaHistory.
func (m *Manager) History(_ context.Context, q report.QuotaHistoryQuery) report.Result[report.History] {
	p, err := clientquota.Propose(q.Proposal, q.Tenant)
	if err != nil {
		return report.Lacking[report.History](err.Error())
	}
	return report.Result[report.History]{Rows: []report.History{m.HistoryOf(p, q.Tenant)}}
}

// HistoryOf returns the usage that a valid proposal would cover.
func (m *Manager) HistoryOf(p clientquota.Proposal, viewer tenant.Prefix) report.History {
	image := m.deps.Image()
	proposed := map[string]float64{p.Quota: p.Value}
	lookup := func(e metadata.QuotaEntity) map[string]float64 {
		if e == p.Entity {
			return proposed
		}
		return image.ClientQuota(e)
	}
	h := m.history.read(m.deps.Now(), Resource(slices.Index(clientQuotas[:], p.Quota)), func(who Identity) (string, bool) {
		match, ok := clientquota.Resolve(lookup, p.Quota, who.User, who.ClientID)
		return clientquota.Describe(seenBy(viewer, match.Group, false)), ok && match.Entity == p.Entity && viewer.Owns(string(who.Tenant))
	})
	h.Gateway = m.gatewayID
	h.ClusterScope = m.clusterScope(m.deps.Image())
	return h
}

// seenBy returns an entity with a tenant's own names. In a configured entity, the bare prefix is the tenant's default.
func seenBy(viewer tenant.Prefix, e metadata.QuotaEntity, configured bool) metadata.QuotaEntity {
	for _, part := range []*metadata.QuotaName{&e.User, &e.ClientID} {
		if part.Set && viewer != "" {
			part.Name = viewer.Cut(part.Name)
			part.Default = configured && part.Name == ""
		}
	}
	return e
}
