package tiering

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/lib/telemetry"
	"chancery.example/chancery.git/services/lib/topictraffic"
	"chancery.example/chancery.git/tiering/internal/keeper"
)

func (s *Server) collect(to *telemetry.Scrape) {
	to.Gauge("chancery_tiering_registered", "1 while this instance is registered with the controller.",
		telemetry.OneIf(s.member.Ready() == nil))
	to.Gauge("chancery_tiering_metadata_offset", "Last metadata offset applied.", s.deps.Metadata.Image().Offset())
	if !s.settings.enabled {
		return
	}
	s.collectPoints(to)
	s.collectChecks(to)
	for objects, blocked := range s.blockedDeletions() {
		to.Gauge("chancery_tiering_deletions_blocked", "1 while segments, points or the relay's objects cannot be deleted from the object store.",
			telemetry.OneIf(blocked), "objects", objects)
	}
	to.Gauge("remote_log_reader_avg_idle_percent", "Share of the reader pool that is idle.", s.settings.limits.readers.IdlePercent())
	to.Gauge("remote_log_reader_task_queue_size", "Reads that wait for the reader pool.", s.reads.waiting.Load())
	serving := int64(len(s.serving()))
	for state, n := range map[string]int64{"serving": serving, "loading": max(0, int64(len(s.shards.All()))-serving)} {
		to.Gauge("chancery_tiering_shards", "Shards of this instance, serving or loading.", n, "state", state)
	}
	to.Gauge("chancery_tiering_unowned_shards", "Shards that delete nothing, because this cluster does not own the object store.",
		int64(len(s.notOwner())))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropUnwantedMetrics()
	for topic, c := range s.env.Metrics.All() {
		to.Counter("remote_copy_bytes_total", "Bytes of segments copied to the store.", c.CopyBytes.Load(), "topic", topic)
		to.Counter("remote_copy_requests_total", "Segments copied to the store.", c.Copies.Load(), "topic", topic)
		to.Counter("remote_copy_errors_total", "Copies that failed.", c.CopyErrors.Load(), "topic", topic)
		to.Counter("remote_fetch_bytes_total", "Bytes read from the remote tier.", c.FetchBytes.Load(), "topic", topic)
		to.Counter("remote_fetch_requests_total", "Reads from the remote tier.", c.Fetches.Load(), "topic", topic)
		to.Counter("remote_fetch_errors_total", "Reads from the remote tier that failed.", c.FetchErrors.Load(), "topic", topic)
		to.Counter("remote_delete_requests_total", "Segment deletions sent to the store.", c.Deletes.Load(), "topic", topic)
		to.Counter("remote_delete_errors_total", "Deletions that failed.", c.DeleteErrors.Load(), "topic", topic)
		to.Counter("chancery_tiering_expired_segments_total", "Remote segments expired by retention.", c.Expired.Load(), "topic", topic)
	}
	passes := s.settings.limits.passes.Load()
	to.Gauge("remote_log_manager_tasks_avg_idle_percent", "Share of the copier pool that is idle.",
		max(0, 100*(passes-int64(s.running))/passes))
	unreadable := s.unreadable()
	var partitions []partitionLag
	for p, t := range s.tasks {
		if t.running && t.lag == (keeper.Lag{}) {
			continue // the first pass has not reported yet
		}
		partition := strconv.Itoa(int(p.Partition))
		reasons := map[string]int64{}
		for _, u := range unreadable[p] {
			reasons[u.Reason]++
		}
		for reason, n := range reasons {
			to.Gauge("chancery_tiering_unreadable_segments", "Remote segments whose last read failed, within ten minutes, or 45 s if the store was unavailable.",
				n, "topic", t.topic, "partition", partition, "reason", reason)
		}
		if t.lag.LostOffsets > 0 {
			to.Gauge("chancery_tiering_lost_offsets", "Offsets that consumers skip because no remote segment has them.",
				t.lag.LostOffsets, "topic", t.topic, "partition", partition)
		}
		partitions = append(partitions, partitionLag{t.topic, partition, t.lag})
	}
	for _, p := range boundLags(partitions) {
		to.Gauge("remote_copy_lag_bytes", "Bytes of closed segments that are not remote yet.",
			p.lag.CopyBytes, "topic", p.topic, "partition", p.partition, "reason", p.lag.Reason)
		to.Gauge("remote_copy_lag_segments", "Closed segments that are not remote yet.",
			p.lag.CopySegments, "topic", p.topic, "partition", p.partition, "reason", p.lag.Reason)
		to.Gauge("remote_delete_lag_bytes", "Bytes of segments whose deletion is due or has begun.",
			p.lag.DeleteBytes+p.lag.UnmarkedBytes, "topic", p.topic, "partition", p.partition)
		to.Gauge("remote_delete_lag_segments", "Segments whose deletion is due or has begun.",
			p.lag.DeleteSegments+p.lag.UnmarkedSegments, "topic", p.topic, "partition", p.partition)
		to.Gauge("remote_log_size_bytes", "Bytes in the remote tier.", p.lag.SizeBytes, "topic", p.topic, "partition", p.partition)
		to.Gauge("remote_log_metadata_count", "Segments that the metadata knows.",
			p.lag.KnownSegments, "topic", p.topic, "partition", p.partition)
	}
}

// collectChecks has no series for each partition, because an emptied bucket affects them all.
func (s *Server) collectChecks(to *telemetry.Scrape) {
	s.mu.Lock()
	defer s.mu.Unlock()
	type series struct{ topic, fault string }
	faulty := map[series]int64{}
	var overdue, ofPoints int64
	var age time.Duration
	for p, t := range s.tasks {
		check := s.objectsOf(p, t).Report(time.Now())
		overdue += telemetry.OneIf(check.Overdue)
		if !check.Ended.IsZero() {
			age = max(age, time.Since(check.Ended))
		}
		for _, f := range check.Faults {
			if f.PointsOnly {
				ofPoints += int64(f.Segments)
			} else {
				faulty[series{t.topic, string(f.Kind)}] += int64(f.Segments)
			}
		}
	}
	for of, segments := range faulty {
		to.Gauge("chancery_tiering_faulty_segments", "Remote segments that the check has found missing, damaged, archived or unreadable.",
			segments, "topic", of.topic, "fault", of.fault)
	}
	to.Gauge("chancery_recovery_faulty_segments", "Faulty remote segments that only earlier recovery points need.", ofPoints)
	to.Gauge("chancery_tiering_check_overdue_partitions", "Partitions whose check of the object store is overdue.", overdue)
	to.FloatGauge("chancery_tiering_check_age_seconds", "Longest time since the check of a partition's objects has ended.", age.Seconds())
	to.Counter("chancery_tiering_repaired_objects_total", "Missing or damaged objects that were replaced without a command.", s.rounds.repaired.Load())
}

// maxPartitionSeries is how many partitions of an instance have series of their own.
const maxPartitionSeries = 10_000

type partitionLag struct {
	topic, partition string
	lag              keeper.Lag
}

// boundLags keeps the partitions that are furthest behind, and then the largest. It sums the rest.
func boundLags(all []partitionLag) []partitionLag {
	if len(all) <= maxPartitionSeries {
		return all
	}
	slices.SortFunc(all, func(a, b partitionLag) int {
		return cmp.Or(cmp.Compare(b.lag.CopyBytes, a.lag.CopyBytes), cmp.Compare(b.lag.SizeBytes, a.lag.SizeBytes),
			cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
	var rest keeper.Lag
	for _, p := range all[maxPartitionSeries:] {
		rest.CopyBytes += p.lag.CopyBytes
		rest.CopySegments += p.lag.CopySegments
		rest.DeleteBytes += p.lag.DeleteBytes + p.lag.UnmarkedBytes
		rest.DeleteSegments += p.lag.DeleteSegments + p.lag.UnmarkedSegments
		rest.SizeBytes += p.lag.SizeBytes
		rest.KnownSegments += p.lag.KnownSegments
	}
	return append(all[:maxPartitionSeries], partitionLag{topic: topictraffic.Others, lag: rest})
}

// dropUnwantedMetrics keeps those of topics that exist or still have remote data. The caller holds the mutex.
func (s *Server) dropUnwantedMetrics() {
	left := map[string]bool{}
	for _, t := range s.tasks {
		left[t.topic] = true
	}
	image := s.image.Load()
	wanted := func(topic string) bool { return left[topic] || image.TopicByName(topic) != nil }
	s.store.KeepTopics(wanted)
	s.env.Metrics.Keep(wanted)
}
