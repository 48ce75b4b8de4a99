package tiering

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recovery"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/telemetry"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/points"
)

// recoveryPoints is this instance's part in recovery points. It exists only while they are on, or the cluster is being restored.
type recoveryPoints struct {
	env      *points.Env
	horizon  points.Horizon
	previews points.Previews
	watch    points.Watch
	restorer *points.Restorer
	// life ends when the instance stops.
	life context.Context
	// writer is set while this instance has the first shard.
	writer atomic.Pointer[points.Writer]
}

func (s *Server) keepsPoints() bool {
	return s.settings.enabled && s.settings.node.Bool("recovery.points.enable")
}

// unconfirmed reports whether the cluster was restored from the bucket and may be a drill, which must change no object.
func (s *Server) unconfirmed() bool { return metadata.RestoreStage(s.image.Load()).IsPending() }

func (s *Server) pointsBucket() points.Bucket {
	return points.Bucket{Store: s.store.Objects(objectstore.ForPoints), Prefix: s.claims.Prefix, ClusterID: s.claims.ClusterID}
}

func (s *Server) startPoints(ctx context.Context) {
	if !s.keepsPoints() && metadata.RestoreStage(s.deps.Metadata.Image()) != recovery.Filling {
		return
	}
	env := &points.Env{
		ID: s.config.NodeID, Node: s.settings.node, Segments: s.store, Metadata: s.deps.Metadata, Controller: s.deps.Controller,
		Coordinators: s.deps.Coordinators, Peers: s.deps.Peers, Nodes: s.deps.Nodes, Logger: s.deps.Logger,
		Bucket: s.pointsBucket(), Clock: s.deps.Clock,
	}
	p := &recoveryPoints{env: env, restorer: points.NewRestorer(env), life: ctx}
	p.horizon.Env, p.previews.Env = env, env
	p.watch.Env = env
	s.loops.Go(func() {
		p.restorer.Run(ctx)
		p.previews.Wait()
	})
	if s.keepsPoints() {
		s.points.Store(p)
		s.env.Needed = s.pointsNeed
		s.loops.Go(func() { s.writePoints(ctx, p) })
	}
}

// writePoints runs a writer whenever this instance has the first shard.
func (s *Server) writePoints(ctx context.Context, p *recoveryPoints) {
	for lifecycle.Sleep(ctx, min(s.configs().Duration("recovery.points.interval.ms")/10, time.Second)) == nil {
		if o := s.shards.Find(0); o != nil && o.Shard.Serving() {
			w := points.NewWriter(p.env, s.guardOf(ownedShard{o}))
			w.Former = s.guardOf(ownedShard{o})
			s.loops.Go(func() { p.watch.Run(o.Context()) })
			p.writer.Store(w)
			w.Run(o.Context())
			p.writer.Store(nil)
		}
	}
}

// pointsNeed reports whether a recovery point may need a remote segment that was given up at a time.
func (s *Server) pointsNeed(ctx context.Context, topic string, id uuid.UUID, givenUp time.Time) bool {
	p := s.points.Load()
	return p != nil && !metadata.IsPurged(s.image.Load(), topic, id) && p.horizon.Needs(ctx, givenUp)
}

// Pack is part of the Peers service.
func (g peers) Pack(ctx context.Context, req *tieringv1.PackRequest) (*tieringv1.PackResponse, error) {
	p := g.s.points.Load()
	if p == nil {
		return nil, errcode.UnsupportedVersion.Errorf("this instance has recovery.points.enable=false, or is starting")
	}
	if err := g.s.deps.Metadata.Await(ctx, req.GetMetadataOffset()); err != nil {
		return nil, err
	}
	if err := g.s.recognizeStore(ctx); err != nil {
		return nil, err
	}
	return p.env.PackForWriter(ctx, req)
}

func (s *Server) pointsWriter() *points.Writer {
	if p := s.points.Load(); p != nil {
		return p.writer.Load()
	}
	return nil
}

func (s *Server) recoveryState(context.Context, report.Query) (out report.Result[report.RecoveryState]) {
	if w := s.pointsWriter(); w != nil && w.HasLooked() {
		state := w.State()
		watch := &s.points.Load().watch
		last := watch.Last()
		state.Unrestorable, state.Checked, state.Unchecked = watch.Obstacle(), last.Ended, last.Unchecked
		out.Rows = append(out.Rows, state)
	}
	return out
}

func (s *Server) restorable(ctx context.Context, q report.Query) (out report.Result[report.RestorableTopic]) {
	p := s.points.Load()
	if p == nil {
		return out
	}
	image, err := p.env.CurrentImage(ctx) // It must have the purge or the restore that the client has just asked for.
	if err != nil {
		return report.Result[report.RestorableTopic]{Missing: []string{"the controller " + report.Unreachable}}
	}
	out.Rows = p.restorer.Topics()
	if w := p.writer.Load(); w != nil {
		out.Rows = append(out.Rows, w.Topics()...)
	}
	// A purged topic stays in the report until its remote segments are gone.
	for _, o := range s.shards.All() {
		views, err := ownedShard{o}.list(ctx)
		if err != nil {
			out.Missing = []string{fmt.Sprintf("tiering instance %d is loading a shard", s.config.NodeID)}
		}
		for _, v := range views {
			if image.Topic(v.Partition.TopicID) == nil {
				out.Rows = append(out.Rows, report.RestorableTopic{
					Topic: v.Topic, TopicID: v.Partition.TopicID.String(), Failure: s.undeleted(v.Partition),
				})
			}
		}
	}
	selects := q.Selects(q.Topics)
	out.Rows = slices.DeleteFunc(out.Rows, func(t report.RestorableTopic) bool { return t.Topic != "" && !selects(t.Topic) })
	return out
}

func (s *Server) restorePreview(ctx context.Context, q report.Query) report.Result[report.TopicPreview] {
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

func (s *Server) collectPoints(to *telemetry.Scrape) {
	if w := s.pointsWriter(); w != nil {
		state := w.State()
		to.FloatGauge("chancery_recovery_point_age_seconds", "Time since the cut of the newest recovery point.", state.AgeSeconds)
		to.FloatGauge("chancery_recovery_atomic_point_age_seconds", "Time since the cut of the newest recovery point that is atomic.",
			state.AtomicAgeSeconds)
		to.Gauge("chancery_recovery_restore_blocked", "1 while something in the bucket would stop a restore of the newest recovery point.",
			telemetry.OneIf(s.points.Load().watch.Obstacle() != ""))
		to.FloatGauge("chancery_recovery_point_interval_seconds", "recovery.points.interval.ms.", float64(state.IntervalMs)/1000)
	}
}
