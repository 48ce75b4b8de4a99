package reports

import (
	"slices"
	"strconv"

	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// collect reports what a tenant's client may see of a survey. Counters stay apart by gateway, because a sum would fall when one stops.
func (s *survey) collect(to *telemetry.Scrape, v Viewer, image metadata.Reader) {
	for _, t := range s.traffic[v.Tenant] {
		t.collect(to)
	}
	for topic := range image.TopicsOf(v.Tenant) {
		name := topic.Name
		rates := s.topics[topic.Name]
		if !v.reveal(acl.Describe, acl.Topic, &name) {
			continue
		}
		to.FloatGauge("chancery_own_topic_bytes_in_per_second", "Bytes produced to a topic, over the last minute.", rates.BytesInPerSecond, "topic", name)
		to.FloatGauge("chancery_own_topic_records_in_per_second", "Records produced to a topic, over the last minute.", rates.RecordsInPerSecond,
			"topic", name)
		to.FloatGauge("chancery_own_topic_bytes_out_per_second", "Bytes read from a topic, over the last minute.", rates.BytesOutPerSecond, "topic", name)
	}
	complete := s.complete
	for _, g := range s.groups[v.Tenant] {
		if !v.reveal(acl.Describe, acl.Group, &g.Group) {
			continue
		}
		complete = complete && g.Unknown == 0
		to.Gauge("chancery_own_group_members", "Members of a group.", int64(g.Members), "group", g.Group)
		for _, t := range g.Topics {
			if t.Unknown > 0 || !v.reveal(acl.Describe, acl.Topic, &t.Topic) {
				continue
			}
			to.Gauge("chancery_own_group_lag_records", "Records that a group has yet to read.", t.Records, "group", g.Group, "topic", t.Topic)
			to.FloatGauge("chancery_own_group_lag_seconds", "Age of the first record that a group has yet to read.", t.Seconds,
				"group", g.Group, "topic", t.Topic)
		}
	}
	to.Gauge("chancery_own_scrape_complete", "1 if every part of the cluster has answered; otherwise series are missing or too low.",
		telemetry.OneIf(complete))
}

func (t gatewayTraffic) collect(to *telemetry.Scrape) {
	id := strconv.Itoa(int(t.Gateway))
	to.Counter("chancery_own_bytes_in_total", "Bytes that the tenant has produced.", t.BytesIn, "gateway", id)
	to.Counter("chancery_own_bytes_out_total", "Bytes that the tenant has fetched.", t.BytesOut, "gateway", id)
	to.Counter("chancery_own_cold_read_bytes_total", "Bytes that the tenant has read from the remote tier.", t.ColdReadBytes, "gateway", id)
	to.Counter("chancery_own_requests_total", "Requests of the tenant's clients.", t.Requests, "gateway", id)
	// An empty client id has the same labels as none.
	labels := func(w *throttle.Wait) [3]string { return [3]string{w.Quota, w.User, w.ClientID} }
	for _, w := range merge(slices.Clone(t.Waits), labels, func(into, from *throttle.Wait) { into.Seconds += from.Seconds }) {
		to.FloatCounter("chancery_own_throttled_seconds_total", "Time that connections have waited for a quota or for a rate of the tenant.", w.Seconds,
			"gateway", id, "quota", w.Quota, "user", w.User, "client_id", w.ClientID)
		to.FloatGauge("chancery_own_quota_limit", "A quota or a rate of the tenant that is in use.", w.Limit,
			"gateway", id, "quota", w.Quota, "user", w.User, "client_id", w.ClientID)
	}
}

func collectLimits(to *telemetry.Scrape, t *tenant.Tenant, usage []report.Usage) {
	to.Gauge("chancery_own_read_only", "1 while the tenant is suspended, and can only consume and commit.", telemetry.OneIf(t.Suspension == tenant.ReadOnly))
	for _, u := range usage {
		to.Gauge("chancery_own_usage", "What one of the tenant's limits counts, over the whole cluster.", u.Used, "limit", u.Key)
		if u.Limit > 0 {
			to.Gauge("chancery_own_limit", "One of the tenant's limits.", u.Limit, "limit", u.Key)
		}
	}
}
