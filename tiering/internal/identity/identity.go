// Package identity knows whether an instance's store is the cluster's, and whether the cluster owns it.
// It owns the state of the marker, and the guard of each shard. It must never write a segment or delete one.
package identity

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/instance"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/ownership/marker"
)

// Identity is safe for concurrent use.
type Identity struct {
	*instance.Instance
	Shards *metashards.Set
	// Record asks the controller to record a marker, and returns when the image has the outcome.
	Record func(context.Context, clustersettings.StoreMarker) error

	// turn is held during requests about the marker. Only its holder changes machine and waited, but anybody may read machine.
	turn    *semaphore.Weighted
	machine atomic.Pointer[marker.Machine]
	// waited is set once the oldest instance has had its head start.
	waited bool
	// relayed is set once the relay is in use.
	relayed atomic.Bool

	guardsMu sync.Mutex
	guards   map[metashards.Shard]*ownership.Guard
}

// New returns the identity of a store that has not been asked yet.
func New(in *instance.Instance, shards *metashards.Set) *Identity {
	s := &Identity{Instance: in, Shards: shards, turn: semaphore.NewWeighted(1)}
	s.Record = s.recordMarker
	s.Reset()
	return s
}

// Reset forgets all that is known of the store. Nothing else may run meanwhile.
func (s *Identity) Reset() {
	s.become(marker.Machine{})
	s.guards = map[metashards.Shard]*ownership.Guard{}
}

func (s *Identity) known() marker.Machine      { return *s.machine.Load() }
func (s *Identity) become(next marker.Machine) { s.machine.Store(&next) }

func (s *Identity) note(id string, search marker.Search) {
	s.become(s.known().Searched(id, search, time.Now()))
}

func (s *Identity) inTurn(ctx context.Context, step func() error) error {
	if err := s.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.turn.Release(1)
	return step()
}

// WrongStore returns why the store is not the cluster's, as far as that is known.
func (s *Identity) WrongStore() error { return s.known().Problem }

// StoreUnavailable returns why the object store cannot be used, or nil.
func (s *Identity) StoreUnavailable() error {
	if err := s.WrongStore(); err != nil {
		return err
	}
	if s.IsOpen() {
		return s.Store.Unavailable()
	}
	return nil
}

// MayAskStore returns nil if the store's answers are about the cluster's objects.
func (s *Identity) MayAskStore(ctx context.Context) error {
	if err := s.Store.Unavailable(); err != nil {
		return err
	}
	return s.RecognizeStore(ctx)
}

// Admit checks a request's partition, and catches up with the sender's metadata.
func (s *Identity) Admit(ctx context.Context, topicID []byte, partition int32, metadataOffset int64) (kafka.TopicIDPartition, error) {
	id, ok := uuid.FromBytes(topicID)
	p := kafka.TopicIDPartition{TopicID: id, Partition: partition}
	switch wrongStore := s.WrongStore(); {
	case !ok:
		return p, errcode.InvalidRequest.Errorf("a topic id has 16 bytes")
	case !s.Settings.Enabled:
		return p, errcode.NotCoordinator.Errorf("remote.log.storage.system.enable is not set here")
	case !s.IsOpen():
		return p, errcode.NotCoordinator.Errorf("the instance is starting or stopping")
	case wrongStore != nil:
		return p, errcode.NotCoordinator.Wrap(wrongStore)
	case s.Deps.Metadata.Image().Offset() < metadataOffset:
		return p, s.Deps.Metadata.Await(ctx, metadataOffset)
	}
	return p, nil
}

// MayRelay reports whether the relay may upload.
func (s *Identity) MayRelay(ctx context.Context) bool {
	switch {
	case s.Unconfirmed():
		return false
	case s.recorded().ID == "": // Producers must not wait for the first marker, which is written in the background.
		return s.WrongStore() == nil
	}
	return s.RecognizeStore(ctx) == nil
}

// NoteRelayed has the store marked in the background, unless the cluster has a marker.
func (s *Identity) NoteRelayed() { s.relayed.Store(true) }

// OwnStore returns the store for passes, which refuses uploads unless it is the cluster's.
func (s *Identity) OwnStore() objectstore.Manager { return ownStore{s.Store, s} }

// ownStore copies segments only into the cluster's store.
type ownStore struct {
	objectstore.Manager
	s *Identity
}

// CopyLogSegmentData implements objectstore.RemoteStorageManager.
func (o ownStore) CopyLogSegmentData(ctx context.Context, segment *objectstore.SegmentMetadata, data *objectstore.SegmentData) ([]byte, error) {
	if err := o.s.RecognizeStore(ctx); err != nil {
		return nil, err
	}
	return o.Manager.CopyLogSegmentData(ctx, segment, data)
}

// PutIndex implements objectstore.IndexStore.
func (o ownStore) PutIndex(ctx context.Context, object *remotelog.IndexObject, data []byte) error {
	if err := o.s.RecognizeStore(ctx); err != nil {
		return err
	}
	return o.Manager.PutIndex(ctx, object, data)
}
