// Package pointkeeping runs an instance's part in recovery points, which package points implements.
// It must never run a writer without the first shard.
package pointkeeping

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/identity"
	"chancery.example/chancery.git/tiering/internal/instance"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/points"
)

// Points is safe for concurrent use.
type Points struct {
	*instance.Instance
	Shards   *metashards.Set
	Identity *identity.Identity
	Passes   *passes.Scheduler

	// points is set by Start if recovery points are on.
	points atomic.Pointer[recoveryPoints]
}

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

// Start begins the loops, if points are on or the cluster is being restored.
func (s *Points) Start(ctx context.Context, loops *sync.WaitGroup) {
	if !s.KeepsPoints() && metadata.RestoreStage(s.Deps.Metadata.Image()) != recovery.Filling {
		return
	}
	env := &points.Env{
		ID: s.Config.NodeID, Node: s.Settings.Node, Segments: s.Store, Metadata: s.Deps.Metadata, Controller: s.Deps.Controller,
		Coordinators: s.Deps.Coordinators, Peers: s.Deps.Peers, Nodes: s.Deps.Nodes, Logger: s.Deps.Logger,
		Bucket: s.PointsBucket(), Clock: s.Deps.Clock,
	}
	p := &recoveryPoints{env: env, restorer: points.NewRestorer(env), life: ctx}
	p.horizon.Env = env
	p.previews.Env = env
	p.watch.Env = env
	loops.Go(func() {
		p.restorer.Run(ctx)
		p.previews.Wait()
	})
	if s.KeepsPoints() {
		s.points.Store(p)
		s.Passes.Env.Needed = s.Need
		loops.Go(func() { s.writePoints(ctx, p, loops) })
	}
}

// writePoints runs a writer whenever this instance has the first shard.
func (s *Points) writePoints(ctx context.Context, p *recoveryPoints, loops *sync.WaitGroup) {
	for lifecycle.Sleep(ctx, min(s.Configs().Duration("recovery.points.interval.ms")/10, time.Second)) == nil {
		if o := s.Shards.Find(0); o != nil && o.Shard.Serving() {
			w := points.NewWriter(p.env, s.Identity.GuardOf(metashards.Shard{Owned: o}))
			w.Former = s.Identity.GuardOf(metashards.Shard{Owned: o})
			loops.Go(func() { p.watch.Run(o.Context()) })
			p.writer.Store(w)
			w.Run(o.Context())
			p.writer.Store(nil)
		}
	}
}

// Need reports whether a recovery point may need a remote segment that was given up at a time.
func (s *Points) Need(ctx context.Context, topic string, id uuid.UUID, givenUp time.Time) bool {
	p := s.points.Load()
	return p != nil && !metadata.IsPurged(s.Image(), topic, id) && p.horizon.Needs(ctx, givenUp)
}

// Pack is part of the Peers service.
func (s *Points) Pack(ctx context.Context, req *tieringv1.PackRequest) (*tieringv1.PackResponse, error) {
	p := s.points.Load()
	if p == nil {
		return nil, errcode.UnsupportedVersion.Errorf("this instance has recovery.points.enable=false, or is starting")
	}
	if err := s.Deps.Metadata.Await(ctx, req.GetMetadataOffset()); err != nil {
		return nil, err
	}
	if err := s.Identity.RecognizeStore(ctx); err != nil {
		return nil, err
	}
	return p.env.PackForWriter(ctx, req)
}

// Writer returns the writer of points, or nil unless this instance runs it.
func (s *Points) Writer() *points.Writer {
	if p := s.points.Load(); p != nil {
		return p.writer.Load()
	}
	return nil
}

// Suspect has the newest point checked early.
func (s *Points) Suspect() {
	if p := s.points.Load(); p != nil {
		p.watch.Suspect()
	}
}

// Discard deletes all recovery points, and returns when that was.
func (s *Points) Discard(ctx context.Context) (time.Time, error) {
	first, here := s.Shards.Serving()[0]
	writer := s.Writer()
	if !here || writer == nil {
		return time.Time{}, errors.New("another instance has begun to write the recovery points; try again")
	}
	// The next owner of the shard would go on from the points that are being deleted.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(first.Context(), cancel)
	defer stop()
	return writer.Discard(ctx)
}

// NoteDiscard takes the time at which another instance has done so, if there is one.
func (s *Points) NoteDiscard(ctx context.Context, text string) error {
	p := s.points.Load()
	if p == nil || text == "" {
		return nil
	}
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return fmt.Errorf("%s is not a time in the format of RFC 3339", tieringclient.DiscardedAtParameter)
	}
	return p.horizon.NoteDiscard(ctx, at)
}
