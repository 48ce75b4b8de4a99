package points

import (
	"context"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
)

// State is the source of report.Recovery.
func (s *Service) State(context.Context, report.Query) (out report.Result[report.RecoveryState]) {
	if w := s.Writer(); w != nil && w.HasLooked() {
		state := w.State()
		watch := &s.points.Load().watch
		last := watch.Last()
		state.Unrestorable = watch.Obstacle()
		state.Checked = last.Ended
		state.Unchecked = last.Unchecked
		out.Rows = append(out.Rows, state)
	}
	return out
}

// Restorable is the source of report.Restorable. lagOf returns what the last pass over a partition has found.
func (s *Service) Restorable(
	ctx context.Context, q report.TopicsQuery, lagOf func(kafka.TopicIDPartition) keeper.Lag,
) (out report.Result[report.RestorableTopic]) {
	p := s.points.Load()
	if p == nil {
		return out
	}
	image, err := p.env.CurrentImage(ctx) // It must have the purge or the restore that the client has just asked for.
	if err != nil {
		var unknown report.Result[report.RestorableTopic]
		unknown.AddUnanswered("the controller", report.Unreachable)
		return unknown
	}
	out.Rows = p.restorer.Topics()
	if w := p.writer.Load(); w != nil {
		out.Rows = append(out.Rows, w.Topics()...)
	}
	// A purged topic stays in the report until its remote segments are gone.
	for _, o := range s.deps.Shards.All() {
		views, err := metashards.Shard{Owned: o}.List(ctx)
		if err != nil {
			out.Missing = []string{fmt.Sprintf("tiering instance %d is loading a shard", s.deps.Settings.NodeID)}
		}
		for _, v := range views {
			if image.Topic(v.Partition.TopicID) == nil {
				out.Rows = append(out.Rows, report.RestorableTopic{
					Topic: v.Topic, TopicID: v.Partition.TopicID.String(), Failure: undeleted(v.Partition, lagOf(v.Partition)),
				})
			}
		}
	}
	selects := q.Selects(q.Topics)
	out.Rows = slices.DeleteFunc(out.Rows, func(t report.RestorableTopic) bool { return t.Topic != "" && !selects(t.Topic) })
	return out
}

// RestorePreview is the source of report.RestorePreview.
func (s *Service) RestorePreview(ctx context.Context, q report.RestoreQuery) report.Result[report.TopicPreview] {
	p := s.points.Load()
	if p == nil || len(q.Topics) != 1 {
		return report.Result[report.TopicPreview]{Rows: []report.TopicPreview{{Refusal: "a tiering instance has recovery.points.enable=false"}}}
	}
	var overrides map[string]string
	if q.Restore != nil {
		overrides = q.Restore.Configs
	}
	return p.previews.Get(p.life, ctx, q.Topics[0], q.At, overrides)
}

// Collect reports the metrics.
func (s *Service) Collect(to *telemetry.Scrape) {
	if w := s.Writer(); w != nil {
		state := w.State()
		to.FloatGauge("chancery_recovery_point_age_seconds", "Time since the cut of the newest recovery point.", state.AgeSeconds)
		to.FloatGauge("chancery_recovery_atomic_point_age_seconds", "Time since the cut of the newest recovery point that is atomic.",
			state.AtomicAgeSeconds)
		to.Gauge("chancery_recovery_restore_blocked", "1 while something in the bucket would stop a restore of the newest recovery point.",
			telemetry.OneIf(s.points.Load().watch.Obstacle() != ""))
		to.FloatGauge("chancery_recovery_point_interval_seconds", "recovery.points.interval.ms.", float64(state.IntervalMs)/1000)
	}
}

// undeleted names the segments of a partition that the store refuses to delete; it is empty if there are none.
func undeleted(p kafka.TopicIDPartition, lag keeper.Lag) string {
	if !lag.DeleteRefused {
		return ""
	}
	return fmt.Sprintf("remote segments of partition %d are left (%d in all): %s", p.Partition, lag.DeleteSegments, lag.DeleteFailure)
}
