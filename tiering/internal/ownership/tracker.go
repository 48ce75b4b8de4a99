package ownership

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/openstore"
	"chancery.example/chancery.git/tiering/internal/ownership/marker"
	"chancery.example/chancery.git/tiering/internal/settings"
)

// TrackerDeps are what a Tracker uses.
type TrackerDeps struct {
	Settings *settings.Settings
	View     *clusterview.View
	Store    *openstore.Holder
	Shards   *metashards.Set
	Logger   *slog.Logger
	// RecordMarker asks the controller to record a marker, and returns when the image has the outcome.
	RecordMarker func(context.Context, clustersettings.StoreMarker) error
}

// Tracker answers two questions before an instance changes the store. It is safe for concurrent use.
//
//   - Is this the cluster's store, and not a wrong bucket or an empty mount? The marker shows that: an object whose id the metadata
//     records.
//   - Does the cluster own the store, or does another cluster with the same id use it? Each shard's Guard knows that from its claims.
type Tracker struct {
	deps TrackerDeps

	// turn is held during requests about the marker. Only its holder changes machine and waited, but anybody may read machine.
	turn    *semaphore.Weighted
	machine atomic.Pointer[marker.Machine]
	// waited is set once the oldest instance has had its head start.
	waited bool
	// relayed is set once the relay is in use.
	relayed atomic.Bool

	guardsMu sync.Mutex
	guards   map[metashards.Shard]*Guard
}

// NewTracker returns the tracker of a store that has not been asked yet.
func NewTracker(deps TrackerDeps) *Tracker {
	s := &Tracker{deps: deps, turn: semaphore.NewWeighted(1)}
	s.Reset()
	return s
}

// Reset forgets all that is known of the store. Nothing else may run meanwhile.
func (s *Tracker) Reset() {
	s.become(marker.Machine{})
	s.guards = map[metashards.Shard]*Guard{}
}

// Claims returns where the claims and the marker are.
func (s *Tracker) Claims() Claims {
	store := s.deps.Store.Current()
	return Claims{Store: store.Manager.Objects(objectstore.ForClaims), ClusterID: store.ClusterID, Prefix: store.Prefix}
}

func (s *Tracker) known() marker.Machine      { return *s.machine.Load() }
func (s *Tracker) become(next marker.Machine) { s.machine.Store(&next) }

func (s *Tracker) note(id string, search marker.Search) {
	s.become(s.known().Searched(id, search, time.Now()))
}

func (s *Tracker) inTurn(ctx context.Context, step func() error) error {
	if err := s.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.turn.Release(1)
	return step()
}

// WrongStore returns why the store is not the cluster's, as far as that is known.
func (s *Tracker) WrongStore() error { return s.known().Problem }

// StoreUnavailable returns why the object store cannot be used, or nil.
func (s *Tracker) StoreUnavailable() error {
	if err := s.WrongStore(); err != nil {
		return err
	}
	if s.deps.Store.IsOpen() {
		return s.deps.Store.Manager().Unavailable()
	}
	return nil
}

// AwaitsStore reports whether the first check of the store, or the first search for the cluster's marker, has no outcome yet.
func (s *Tracker) AwaitsStore() bool {
	return !s.deps.Store.IsOpen() || !s.deps.Store.Manager().IsChecked() || s.recorded().ID != "" && s.known().State == marker.Unknown
}

// MayAskStore returns nil if the store's answers are about the cluster's objects.
func (s *Tracker) MayAskStore(ctx context.Context) error {
	if err := s.deps.Store.Manager().Unavailable(); err != nil {
		return err
	}
	return s.RecognizeStore(ctx)
}

// Admit checks a request's partition, and catches up with the sender's metadata.
func (s *Tracker) Admit(ctx context.Context, topicID []byte, partition int32, metadataOffset int64) (kafka.TopicIDPartition, error) {
	id, ok := uuid.FromBytes(topicID)
	p := kafka.TopicIDPartition{TopicID: id, Partition: partition}
	switch wrongStore := s.WrongStore(); {
	case !ok:
		return p, errcode.InvalidRequest.Errorf("a topic id has 16 bytes")
	case !s.deps.Settings.Enabled:
		return p, errcode.NotCoordinator.Errorf("remote.log.storage.system.enable is not set here")
	case !s.deps.Store.IsOpen():
		return p, errcode.NotCoordinator.Errorf("the instance is starting or stopping")
	case wrongStore != nil:
		return p, errcode.NotCoordinator.Wrap(wrongStore)
	case s.deps.View.Applied().Offset() < metadataOffset:
		return p, s.deps.View.Await(ctx, metadataOffset)
	}
	return p, nil
}

// MayRelay reports whether the relay may upload.
func (s *Tracker) MayRelay(ctx context.Context) bool {
	switch {
	case s.deps.View.Unconfirmed():
		return false
	case s.recorded().ID == "": // Producers must not wait for the first marker, which is written in the background.
		return s.WrongStore() == nil
	}
	return s.RecognizeStore(ctx) == nil
}

// NoteRelayed has the store marked in the background, unless the cluster has a marker.
func (s *Tracker) NoteRelayed() { s.relayed.Store(true) }

// OwnStore returns the store for passes, which refuses uploads unless it is the cluster's.
func (s *Tracker) OwnStore() objectstore.Manager { return ownStore{s.deps.Store.Manager(), s} }

// ownStore copies segments only into the cluster's store.
type ownStore struct {
	objectstore.Manager
	s *Tracker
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
