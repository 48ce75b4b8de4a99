package segmentstore

import (
	"testing"

	"chancery.example/chancery.git/services/base/telemetry"
)

func TestTopicsAreChargedUntilTheyAreDropped(t *testing.T) {
	m := &Manager{lane: &lane{shared: &shared{config: Config{PutDollars: 0.25}, metrics: newMetrics()}, gate: newGate(1)}}
	m.metrics.chargeTopic("a", "put", 10, 1)
	m.metrics.chargeTopic("a", "put", 10, 2)
	m.metrics.chargeTopic("a", "get", 5, 5)
	m.metrics.chargeTopic("deleted", "put", 100, 100)
	m.KeepTopics(func(topic string) bool { return topic == "a" })
	var scrape telemetry.Scrape
	m.collect(&scrape)
	for name, want := range map[string]float64{"bytes_total": 25, "requests_total": 8, "cost_dollars_total": 0.75} {
		if got, _ := scrape.Sum("chancery_objectstore_topic_" + name); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
