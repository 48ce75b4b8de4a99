package tiering

import (
	"net/http/httptest"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/telemetry"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// countingStore is a store that counts by topic.
type countingStore struct {
	objectstore.Manager
	topics map[string]bool
}

func (s countingStore) KeepTopics(wanted func(string) bool) {
	for topic := range s.topics {
		if !wanted(topic) {
			delete(s.topics, topic)
		}
	}
}

// TestSeriesEndWithTheirTopic: what was counted for a topic that is gone stays as long as something of it is left in the remote
// tier, and not longer.
func TestSeriesEndWithTheirTopic(t *testing.T) {
	store := countingStore{topics: map[string]bool{"deleted": true}}
	p := kafka.TopicIDPartition{Partition: 3}
	s := &Server{store: store, env: &keeper.Env{}, tasks: map[kafka.TopicIDPartition]*task{p: {topic: "deleted"}}}
	s.image.Store(metadata.Empty("cluster"))
	m := &s.env.Metrics
	m.Of("deleted").CopyBytes.Add(5)
	s.dropUnwantedMetrics()
	if got := m.All(); len(got) != 1 || got["deleted"].CopyBytes.Load() != 5 || len(store.topics) != 1 {
		t.Fatalf("got %v, %v, want only the counters of the deleted topic", got, store.topics)
	}
	delete(s.tasks, p)
	s.dropUnwantedMetrics()
	if got := m.All(); len(got) != 0 || len(store.topics) != 0 {
		t.Fatalf("got %v, %v, want no counters", got, store.topics)
	}
}

// TestMetricsOfWork: what was copied and read is in the metrics, by topic.
func TestMetricsOfWork(t *testing.T) {
	copied(t, func(w *world) {
		all, err := telemetry.NewMetrics()
		if err != nil {
			t.Fatal(err)
		}
		all.Register(w.s.collect)
		w.expectRead("the first", 0, errcode.None, at(0))
		w.round()
		answer := httptest.NewRecorder()
		all.Handler().ServeHTTP(answer, httptest.NewRequest("GET", "/metrics", nil))
		topic := w.s.image.Load().Topic(tieredID).Name
		for _, want := range []string{
			`remote_copy_requests_total{topic="` + topic + `"} 6`, `remote_fetch_requests_total{topic="` + topic + `"} 1`, `remote_copy_errors_total{topic="` + topic + `"} 0`,
			`remote_log_metadata_count{partition="0",topic="` + topic + `"} 2`, `remote_log_reader_avg_idle_percent 100`,
		} {
			if !strings.Contains(answer.Body.String(), want) {
				t.Errorf("no %s in\n%s", want, answer.Body.String())
			}
		}
	})
}
