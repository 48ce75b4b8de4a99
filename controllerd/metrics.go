package controllerd

import (
	"chancery.example/chancery.git/controllerd/internal/feed"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

// collect reports the controller's metrics, under Kafka's names.
func (s *Server) collect(to *telemetry.Scrape) {
	m := s.service.Controller.Metrics
	to.Histogram("chancery_controller_event_queue_time_seconds", "Time that requests wait in the controller's queue.", m.QueueTime)
	to.Histogram("chancery_controller_event_queue_processing_time_seconds", "Time that a decision takes.", m.ProcessingTime)
	to.Counter("chancery_controller_unclean_leader_elections_total", "Leaders elected from outside the ISR.", m.UncleanElections.Load())
	to.Counter("chancery_controller_elections_from_eligible_leader_replicas_total", "Leaders elected from the eligible leader replicas.",
		m.ELRElections.Load())
	to.Counter("chancery_controller_timed_out_broker_heartbeats_total", "Members fenced or removed for missing heartbeats.",
		m.TimedOutMembers.Load())
	to.Counter("chancery_controller_new_active_controllers_total", "Times that this controller became active.", m.Terms.Load())
	to.Counter("chancery_controller_event_queue_operations_started_total", "Requests processed.", m.Operations.Load())
	to.Counter("chancery_controller_metadata_errors_total", "Requests that failed with an internal error.", m.FailedOperations.Load())
	if s.listener != nil {
		s.listener.Collect(to)
	}
	if total, free, err := vfs.Space(s.config.Dir); err == nil {
		to.Gauge("chancery_controller_metadata_dir_free_bytes", "Free space on the volume of metadata.log.dir.", free)
		to.Gauge("chancery_controller_metadata_dir_total_bytes", "Size of the volume of metadata.log.dir.", total)
	}
	state := s.feed.State()
	collectCluster(to, state.Image)
	s.collectMembers(to, state.Image)
	s.collectLog(to, state)
	s.collectBalancer(to)
	if s.Active() {
		s.tenantLimits.Collect(to, state.Image)
		s.collectDisagreements(to, state.Image)
	}
}

func (s *Server) collectDisagreements(to *telemetry.Scrape, image *metadata.Image) {
	cluster := clustersettings.Read(image)
	for _, d := range append(cluster.Disagreements(), cluster.MissingKeys(s.deps.Clock.Now())...) {
		if d.Kind == report.Unread || d.Kind == report.Overridden || d.Kind == report.MissingLine || d.Key == "" {
			continue
		}
		if d.Key == "super.users" { // An admin port may be open to those who must not learn users' names.
			d = d.WithoutValues()
		}
		to.Gauge("chancery_controller_setting_disagreement", "1 for each setting in which a process's file differs from the cluster, or from another file.", 1,
			"kind", string(d.Kind), "key", d.Key, "process", d.Process, "value", d.Value, "other", d.Other, "other_value", d.OtherValue)
	}
}

func collectCluster(to *telemetry.Scrape, image *metadata.Image) {
	var fenced, active, stopping, partitions, offline, imbalanced int64
	for _, b := range image.Brokers() {
		fenced += telemetry.OneIf(b.Fenced)
		active += telemetry.OneIf(!b.Fenced)
		stopping += telemetry.OneIf(b.InControlledShutdown && !b.Fenced)
	}
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			partitions++
			offline += telemetry.OneIf(p.Leader == metadata.NoLeader)
			imbalanced += telemetry.OneIf(metadata.LacksPreferredLeader(image, p))
		}
	}
	to.Gauge("chancery_controller_fenced_broker_count", "Storage nodes that are fenced.", fenced)
	to.Gauge("chancery_controller_active_broker_count", "Storage nodes that are not fenced.", active)
	to.Gauge("chancery_controller_controlled_shutdown_broker_count", "Storage nodes in controlled shutdown.", stopping)
	to.Gauge("chancery_controller_global_topic_count", "Topics.", int64(image.TopicCount()))
	to.Gauge("chancery_controller_global_partition_count", "Partitions.", partitions)
	to.Gauge("chancery_controller_offline_partitions_count", "Partitions without a leader.", offline)
	to.Gauge("chancery_controller_preferred_replica_imbalance_count", "Partitions whose leader is not the preferred replica.", imbalanced)
	to.Gauge("chancery_controller_restore_unconfirmed", "1 while no record expires, because the restore of a metadata backup is not confirmed.",
		telemetry.OneIf(metadata.BackupStage(image).IsPending()))
	for name, level := range image.Features() {
		to.Gauge("chancery_controller_finalized_level", "Level of a feature.", int64(level), "feature", name)
	}
}

func (s *Server) collectLog(to *telemetry.Scrape, state feed.State) {
	var lagMs, observers int64
	active := s.Active()
	leader := int64(-1)
	if !active && state.TimestampMs != 0 {
		lagMs = max(s.deps.Clock.Now().UnixMilli()-state.TimestampMs, 0)
	}
	if state.Holder.Epoch != 0 {
		leader = int64(state.Holder.ID)
	}
	for who := range s.service.Acks.All() {
		observers += telemetry.OneIf(who.Kind == controllerv1.ServiceKind_SERVICE_KIND_STORAGE)
	}
	to.Gauge("chancery_controller_active_controller_count", "1 on the active controller, 0 on the others.", telemetry.OneIf(active))
	to.Gauge("chancery_controller_quorum_contact", "1 while this controller is up to date with the quorum or the external etcd.",
		telemetry.OneIf(s.inContact()))
	to.Gauge("chancery_controller_last_applied_record_offset", "Offset of the last record in the image.", state.Image.Offset())
	to.Gauge("chancery_controller_last_committed_record_offset", "Offset of the last durable record.", state.Next-1)
	to.Gauge("chancery_controller_last_applied_record_timestamp", "Unix time of the last record, in milliseconds.", state.TimestampMs)
	to.Gauge("chancery_controller_last_applied_record_lag_ms", "Age of the last record on a standby controller.", lagMs)
	to.Gauge("chancery_controller_current_leader", "Id of the active controller, -1 for none.", leader)
	to.Gauge("chancery_controller_current_epoch", "Epoch of the active controller.", int64(state.Holder.Epoch))
	to.Gauge("chancery_controller_metadata_observer_count", "Storage nodes that follow the metadata log.", observers)
}
