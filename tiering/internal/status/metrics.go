package status

import (
	"cmp"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/topictraffic"
	"chancery.example/chancery.git/tiering/internal/keeper"
)

// Collect reports the metrics.
func (s *Reporter) Collect(to *telemetry.Scrape) {
	to.Gauge("chancery_tiering_registered", "1 while this instance is registered with the controller.",
		telemetry.OneIf(s.deps.Member.Ready() == nil))
	to.Gauge("chancery_tiering_metadata_offset", "Last metadata offset applied.", s.deps.View.Applied().Offset())
	if !s.deps.Settings.Enabled {
		return
	}
	s.deps.Points.Collect(to)
	s.deps.Checks.Collect(to)
	for objects, blocked := range s.blockedDeletions() {
		to.Gauge("chancery_tiering_deletions_blocked", "1 while segments, points or the relay's objects cannot be deleted from the object store.",
			telemetry.OneIf(blocked), "objects", objects)
	}
	to.Gauge("remote_log_reader_avg_idle_percent", "Share of the reader pool that is idle.", s.deps.Limits.Readers.IdlePercent())
	to.Gauge("remote_log_reader_task_queue_size", "Reads that wait for the reader pool.", s.deps.Reads.Waiting())
	serving := int64(len(s.deps.Shards.Serving()))
	for state, n := range map[string]int64{"serving": serving, "loading": max(0, int64(len(s.deps.Shards.All()))-serving)} {
		to.Gauge("chancery_tiering_shards", "Shards of this instance, serving or loading.", n, "state", state)
	}
	to.Gauge("chancery_tiering_unowned_shards", "Shards that delete nothing, because this cluster does not own the object store.",
		int64(len(s.deps.Ownership.NotOwner())))
	s.deps.Passes.Collect(to)
	s.collectCompaction(to)
	unreadable := s.unreadable()
	var partitions []partitionLag
	for p, t := range s.deps.Passes.All() {
		if t.Running && t.Lag == (keeper.Lag{}) {
			continue // the first pass has not reported yet
		}
		partition := strconv.Itoa(int(p.Partition))
		reasons := map[string]int64{}
		for _, u := range unreadable[p] {
			reasons[u.Reason]++
		}
		for reason, n := range reasons {
			to.Gauge("chancery_tiering_unreadable_segments", "Remote segments whose last read failed, within ten minutes, or 45 s if the store was unavailable.",
				n, "topic", t.Topic, "partition", partition, "reason", reason)
		}
		if left := t.Lag.LeftBehind; left.End > 0 {
			to.Gauge("chancery_tiering_left_behind_offsets", "Remote offsets that an unclean election has taken out of the log.",
				left.End-left.Start, "topic", t.Topic, "partition", partition)
		}
		if t.Lag.LostOffsets > 0 {
			to.Gauge("chancery_tiering_lost_offsets", "Offsets that consumers skip because no remote segment has them.",
				t.Lag.LostOffsets, "topic", t.Topic, "partition", partition)
		}
		partitions = append(partitions, partitionLag{t.Topic, partition, t.Lag})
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

func (s *Reporter) collectCompaction(to *telemetry.Scrape) {
	dirtyBytes := map[string]int64{}
	overdueMs := map[string]int64{}
	for _, t := range s.deps.Passes.All() {
		if c := t.Lag.Compaction; c.Enabled {
			dirtyBytes[t.Topic] += c.DirtyBytes
			overdueMs[t.Topic] = max(overdueMs[t.Topic], c.OverdueMs)
		}
	}
	for topic, bytes := range dirtyBytes {
		to.Gauge("chancery_tiering_compaction_dirty_bytes", "Remote bytes of a compacted topic that have not been compacted yet.", bytes, "topic", topic)
		to.Gauge("chancery_tiering_compaction_overdue_seconds", "For how long a record in the store has outstayed max.compaction.lag.ms and the waits after it.",
			(overdueMs[topic]+999)/1000, "topic", topic)
	}
}
