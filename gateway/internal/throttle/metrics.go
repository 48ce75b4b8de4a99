package throttle

import (
	"cmp"
	"slices"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/extensions/report"
)

// maxSeries bounds the limiters with metrics of their own, since clients choose the labels.
const maxSeries = 1000

// Collect reports the metrics, preferring the limiters that have throttled most recently, and then the busiest.
func (m *Manager) Collect(to *telemetry.Scrape) {
	to.Gauge("chancery_gateway_throttled_connections", "Connections that are waiting for a quota.", m.waiting.Load())
	to.Counter("chancery_gateway_quota_report_failures_total", "Usage reports that the active controller did not answer.", m.reportFailures.Load())
	type series struct {
		report.Throttle
		user, clientID string
	}
	var all []series
	for key, s := range m.statuses("", func(Key) bool { return true }) {
		all = append(all, series{s, key.Group.User.Name, key.Group.ClientID.Name})
	}
	slices.SortFunc(all, func(a, b series) int {
		return cmp.Or(b.LastThrottled.Compare(a.LastThrottled), cmp.Compare(b.Rate/b.Limit, a.Rate/a.Limit))
	})
	for _, s := range all[:min(len(all), maxSeries)] {
		to.FloatGauge("chancery_gateway_quota_limit", "A client quota in use.", s.Limit,
			"quota", s.Quota, "user", s.user, "client_id", s.clientID, "set_on", s.Entity)
		to.FloatGauge("chancery_gateway_quota_rate", "Usage of a client quota at this gateway, in its unit.", s.Rate,
			"quota", s.Quota, "user", s.user, "client_id", s.clientID, "set_on", s.Entity)
		to.FloatCounter("chancery_gateway_quota_throttled_seconds_total", "Time that connections have waited for a client quota.", s.ThrottledSeconds,
			"quota", s.Quota, "user", s.user, "client_id", s.clientID, "set_on", s.Entity)
	}
}
