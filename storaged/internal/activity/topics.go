package activity

import (
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/topictraffic"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// exportTraffic brings the metrics by topic up to date with what a replica has counted since the last sample. The mutex is held.
func (m *Monitor) exportTraffic(r *replica.Replica, c counts) {
	known := m.exported[r]
	m.topics.Add(r.Topic(), topictraffic.Traffic{
		BytesIn:   c[bytesIn] - known[bytesIn],
		RecordsIn: c[recordsIn] - known[recordsIn],
		BytesOut:  c[bytesOut] - known[bytesOut],
	})
}

// collectTopics does not wait for the next sample: counters that rose in steps would give uneven rates.
func (m *Monitor) collectTopics(to *telemetry.Scrape) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.replicas.All() {
		var c counts
		for i, counter := range counters(r) {
			c[i] = counter.Load()
		}
		if c != (counts{}) {
			m.exportTraffic(r, c)
			m.exported[r] = c
		}
	}
	m.topics.CollectIn(to)
	m.topics.CollectOut(to, "storage")
}
