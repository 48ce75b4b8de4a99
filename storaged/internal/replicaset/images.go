package replicaset

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/storaged/internal/reconcile"
)

// images tracks the newest and the applied metadata image.
type images struct {
	newest, applied atomic.Pointer[metadata.Image]
	listeners       []func()

	// applying is held while a plan is made and executed.
	applying sync.Mutex
	planner  *reconcile.Machine
}

// Newest returns the latest image that the node has received.
func (s *Set) Newest() *metadata.Image { return s.images.newest.Load() }

// Applied returns the latest image that every replica has applied. Its offset is -1 until there is one.
func (s *Set) Applied() *metadata.Image { return s.images.applied.Load() }

// OnApplied registers a function that is called after each applied image. It must precede Start.
func (s *Set) OnApplied(f func()) { s.images.listeners = append(s.images.listeners, f) }

// Ready returns nil once the first image has been applied.
func (s *Set) Ready() error {
	if s.Applied().Offset() < 0 {
		return errors.New("the node has not applied the cluster's metadata yet")
	}
	return nil
}

// Publish implements metadata.Publisher. Unless the image predates the node's registration, the replicas serve in their
// new roles when it returns.
func (s *Set) Publish(_ context.Context, delta *metadata.Delta, image *metadata.Image) {
	s.images.applying.Lock()
	defer s.images.applying.Unlock()
	s.images.newest.Store(image)
	s.applyNewest(delta)
}

// Registered applies an image that was waiting for the node's broker epoch.
func (s *Set) Registered() {
	s.images.applying.Lock()
	defer s.images.applying.Unlock()
	s.applyNewest(nil)
}

func (s *Set) applyNewest(delta *metadata.Delta) {
	if !s.Running() || s.images.planner == nil {
		return
	}
	image := s.Newest()
	plan := s.images.planner.Next(image, delta, s.o.Epoch())
	if plan == nil {
		return
	}
	err := s.checkEmptyForRestore(image)
	if err == nil {
		err = s.dirs.Stamp(image.ClusterID())
	}
	if err != nil {
		s.images.planner = nil // Later plans would build on this one.
		s.o.Fatal(err)
		return
	}
	if !s.execute(plan) {
		return
	}
	s.images.applied.Store(image)
	for _, f := range s.images.listeners {
		f()
	}
	if slices.ContainsFunc(plan.Roles, func(r reconcile.Role) bool { return r.Partition.Leader == metadata.NoLeader }) {
		s.o.Heartbeat() // An election may be waiting for this node's logs.
	}
}
