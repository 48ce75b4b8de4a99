package storaged

import (
	"time"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/storaged/internal/catchup"
	"chancery.example/chancery.git/storaged/internal/cleaner"
	"chancery.example/chancery.git/storaged/internal/node"
)

func (s *Server) collect(to *telemetry.Scrape) {
	s.resolver.Collect(to)
	s.node.Shares().Collect(to)
	s.activity.Collect(to)
	s.collectSpace(to)
	s.collectDisks(to)
	collectRequests(to, s.node)
	collectMoves(to, s.replicas.Copies())
	collectReplicas(to, s.node)
	s.collectLogs(to)
	collectCleaner(to, s.replicas.CleanerMetrics())
}

func collectRequests(to *telemetry.Scrape, n *node.Node) {
	m := n.Replicas().Env().Metrics
	to.Counter("chancery_storage_bytes_in_total", "Bytes appended by clients.", m.BytesIn.Load())
	to.Counter("chancery_storage_messages_in_total", "Records appended by clients.", m.MessagesIn.Load())
	to.Counter("chancery_storage_bytes_out_total", "Bytes read by consumers from this node. chancery_topic_bytes_out_total adds the remote tier.", m.BytesOut.Load())
	to.Counter("chancery_storage_shared_bytes_total", "Bytes read by consumers that a gateway already had.", m.SharedBytes.Load())
	to.Counter("chancery_storage_replication_bytes_in_total", "Bytes copied from leaders.", m.ReplicationBytesIn.Load())
	to.Counter("chancery_storage_replication_bytes_out_total", "Bytes copied by followers.", m.ReplicationBytesOut.Load())
	to.Counter("chancery_storage_produce_partitions_total", "Appends, counted for each partition.", m.ProducePartitions.Load())
	to.Counter("chancery_storage_failed_produce_partitions_total", "Appends that were refused.", m.FailedProducePartitions.Load())
	to.Counter("chancery_storage_failed_fetch_partitions_total", "Partitions of fetches that were refused.", m.FailedFetchPartitions.Load())
	to.Counter("chancery_storage_isr_shrinks_total", "Replicas that left the ISR of a partition led here.", m.ISRShrinks.Load())
	to.Counter("chancery_storage_isr_expands_total", "Replicas that joined the ISR of a partition led here.", m.ISRExpands.Load())
	to.Counter("chancery_storage_failed_isr_updates_total", "ISR changes that the controller refused.", m.FailedISRUpdates.Load())
	to.Counter("chancery_storage_truncations_total", "Logs truncated to match the leader.", m.Truncations.Load())
	for cause, count := range map[string]int64{"leader": m.TruncatedByLeader.Load(), "disk": m.TruncatedByDisk.Load()} {
		to.Counter("chancery_storage_truncations_below_high_watermark_total",
			"Logs that lost committed records, because a new leader lacks them or the disk did at startup.", count, "cause", cause)
	}
	to.Counter("chancery_storage_replica_fetch_errors_total", "Failed fetches of followers on this node.", m.ReplicaFetchErrors.Load())
	for from, count := range map[string]int64{"consumer": m.ConsumerFetches.Load(), "follower": m.FollowerFetches.Load()} {
		to.Counter("chancery_storage_fetch_requests_total", "Fetches, from consumers or followers.", count, "from", from)
	}
	to.Histogram("chancery_storage_follower_fetch_seconds", "Time of a follower's fetch on its leader, with the wait for records.", n.FollowerFetchTimes())
	to.Gauge("chancery_storage_queued_appends", "Batches that wait for their replica to write them.", n.Replicas().Env().QueuedAppends())
	fetches, images := n.Waiting()
	for operation, count := range map[string]int64{
		"produce": m.WaitingProduces.Load(), "fetch": fetches, "delete_records": m.WaitingDeletes.Load(), "metadata": images,
	} {
		to.Gauge("chancery_storage_purgatory_size", "Waiting requests.", count, "operation", operation)
	}
	for _, t := range n.Replicas().Throttles() {
		to.Counter("chancery_storage_throttled_bytes_total", "Bytes copied under a replication quota.", t.Bytes, "quota", t.Name)
		to.Gauge("chancery_storage_throttled_rate_bytes", "Bytes per second copied under a replication quota.", t.Rate, "quota", t.Name)
	}
}

func collectMoves(to *telemetry.Scrape, copies *catchup.Set) {
	sending, receiving := copies.Stats(time.Now())
	for direction, s := range map[string]catchup.Stats{"out": sending, "in": receiving} {
		to.Counter("chancery_storage_move_bytes_total", "Bytes copied for replicas that the balancer adds.", s.CopiedBytes, "direction", direction)
		to.FloatGauge("chancery_storage_move_limit_bytes", "Bytes per second that the balancer's moves may copy; 0 without a limit.",
			s.LimitPerSecond, "direction", direction)
	}
}

func collectReplicas(to *telemetry.Scrape, n *node.Node) {
	var replicas, leaders, offline, underReplicated, underMinISR, atMinISR int64
	for _, r := range n.Replicas().All() {
		v := r.View()
		replicas++
		leaders += telemetry.OneIf(v.Leads())
		offline += telemetry.OneIf(v.Failed)
		underReplicated += telemetry.OneIf(v.UnderReplicated)
		underMinISR += telemetry.OneIf(v.UnderMinISR)
		atMinISR += telemetry.OneIf(v.AtMinISR)
	}
	to.Gauge("chancery_storage_partitions", "Replicas on this node.", replicas)
	to.Gauge("chancery_storage_leaders", "Replicas that lead their partition.", leaders)
	to.Gauge("chancery_storage_offline_replicas", "Replicas whose log directory has failed.", offline)
	to.Gauge("chancery_storage_under_replicated_partitions", "Partitions led here with replicas outside the ISR, other than those being added.", underReplicated)
	to.Gauge("chancery_storage_under_min_isr_partitions", "Partitions led here with an ISR below min.insync.replicas.", underMinISR)
	to.Gauge("chancery_storage_at_min_isr_partitions", "Partitions led here with an ISR of exactly min.insync.replicas.", atMinISR)
}

func collectCleaner(to *telemetry.Scrape, m cleaner.Metrics) {
	to.Gauge("chancery_storage_log_cleaner_max_buffer_utilization_percent", "Largest use of a thread's dedupe buffer in its last pass.",
		m.MaxBufferUtilizationPercent)
	to.Gauge("chancery_storage_log_cleaner_recopy_percent", "Share of the bytes that the last passes retained.", m.CleanerRecopyPercent)
	to.Gauge("chancery_storage_log_cleaner_max_clean_time_secs", "Longest last pass of a thread.", int64(m.MaxCleanTime.Seconds()))
	to.Gauge("chancery_storage_log_cleaner_max_compaction_delay_secs", "Longest time by which max.compaction.lag.ms was missed.",
		int64(m.MaxCompactionDelay.Seconds()))
	to.Gauge("chancery_storage_log_cleaner_max_dirty_percent", "Dirty ratio of the dirtiest log.", m.MaxDirtyPercent)
	to.Gauge("chancery_storage_log_cleaner_time_since_last_run_ms", "Time since the cleaner last looked for a log to clean.",
		m.TimeSinceLastRun.Milliseconds())
	for dir, count := range m.UncleanablePartitions {
		to.Gauge("chancery_storage_log_cleaner_uncleanable_partitions_count", "Logs that could not be cleaned and are skipped.",
			count, "log_directory", dir)
		to.Gauge("chancery_storage_log_cleaner_uncleanable_bytes", "Dirty bytes of the logs that could not be cleaned.",
			m.UncleanableBytes[dir], "log_directory", dir)
	}
}
