package passes

import (
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/tiering/internal/keeper"
)

// CountersOf returns the counters of a topic.
func (s *Scheduler) CountersOf(topic string) *keeper.Counters { return s.counters.Of(topic) }

// Collect reports the counters of the topics, and the use of the slots.
func (s *Scheduler) Collect(to *telemetry.Scrape) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropUnwantedMetrics()
	for topic, c := range s.counters.All() {
		to.Counter("remote_copy_bytes_total", "Bytes of segments copied to the store.", c.CopyBytes.Load(), "topic", topic)
		to.Counter("remote_copy_requests_total", "Segments copied to the store.", c.Copies.Load(), "topic", topic)
		to.Counter("remote_copy_errors_total", "Copies that failed.", c.CopyErrors.Load(), "topic", topic)
		to.Counter("remote_fetch_bytes_total", "Bytes read from the remote tier.", c.FetchBytes.Load(), "topic", topic)
		to.Counter("remote_fetch_requests_total", "Reads from the remote tier.", c.Fetches.Load(), "topic", topic)
		to.Counter("remote_fetch_errors_total", "Reads from the remote tier that failed.", c.FetchErrors.Load(), "topic", topic)
		to.Counter("remote_delete_requests_total", "Segment deletions sent to the store.", c.Deletes.Load(), "topic", topic)
		to.Counter("remote_delete_errors_total", "Deletions that failed.", c.DeleteErrors.Load(), "topic", topic)
		to.Counter("chancery_tiering_expired_segments_total", "Remote segments expired by retention.", c.Expired.Load(), "topic", topic)
		if c.Rounds.Load()+c.CompactionErrors.Load()+c.CompactionReadBytes.Load() > 0 {
			collectCompaction(to, topic, c)
		}
	}
	passes := s.deps.Limits.Passes.Load()
	to.Gauge("remote_log_manager_tasks_avg_idle_percent", "Share of the copier pool that is idle.",
		max(0, 100*(passes-int64(s.running))/passes))
}

func collectCompaction(to *telemetry.Scrape, topic string, c *keeper.Counters) {
	to.Counter("chancery_tiering_compaction_rounds_total", "Rounds that have compacted a partition's remote segments.", c.Rounds.Load(), "topic", topic)
	to.Counter("chancery_tiering_compaction_errors_total", "Rounds of compaction that failed.", c.CompactionErrors.Load(), "topic", topic)
	to.Counter("chancery_tiering_compaction_read_bytes_total", "Bytes that compaction has read from the store.",
		c.CompactionReadBytes.Load(), "topic", topic)
	to.Counter("chancery_tiering_compaction_written_bytes_total", "Bytes that compaction has written to the store.",
		c.CompactionWrittenBytes.Load(), "topic", topic)
}

// dropUnwantedMetrics keeps those of topics that exist or still have remote data. The caller holds the mutex.
func (s *Scheduler) dropUnwantedMetrics() {
	left := map[string]bool{}
	for _, t := range s.tasks {
		left[t.Topic] = true
	}
	image := s.deps.View.Newest()
	wanted := func(topic string) bool { return left[topic] || image.TopicByName(topic) != nil }
	s.deps.Store.Manager().KeepTopics(wanted)
	s.counters.Keep(wanted)
}
