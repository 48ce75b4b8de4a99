package passes

import (
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/openstore"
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
	holder := openstore.NewHolder(openstore.Deps{})
	holder.Hold(&openstore.Store{Manager: store})
	view := new(clusterview.View)
	view.Advance(metadata.Empty("cluster"))
	s := New(Deps{Store: holder, View: view})
	s.tasks[p] = &task{Progress: Progress{Topic: "deleted"}}
	m := &s.counters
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
