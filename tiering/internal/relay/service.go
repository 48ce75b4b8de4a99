package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/openstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/settings"
)

// ServiceDeps are what a Service uses.
type ServiceDeps struct {
	Settings  *settings.Settings
	View      *clusterview.View
	Store     *openstore.Holder
	Ownership *ownership.Tracker
	LoadIn    func(ctx context.Context, zone string, object storage.RelayObject) error
	Clock     *clustertime.Clock
	Metrics   *telemetry.Metrics
	Logger    *slog.Logger
}

// Service serves the relay, which is registered before it is started.
// It must never let the relay write into a store that is not the cluster's, or during a drill.
type Service struct {
	deps ServiceDeps

	// Open sets these.
	relay             atomic.Pointer[Relay]
	unregisterMetrics func()
}

// NewService returns a service that refuses all calls until Open.
func NewService(deps ServiceDeps) *Service { return &Service{deps: deps} }

// Relays reports whether the instance has what the relay needs: a store, and a zone.
func (s *Service) Relays() bool {
	return s.deps.Settings.Enabled && s.deps.Settings.Rack != "" && s.deps.LoadIn != nil
}

// Open starts the relay on the open store.
func (s *Service) Open() {
	store := s.deps.Store.Current()
	node := s.deps.Settings.Node
	r := New(Config{
		ID: s.deps.Settings.NodeID, Zone: s.deps.Settings.Rack, Prefix: Prefix(store.Prefix, store.ClusterID),
		Linger: configdef.RelayLingerMs.Duration(node), Timeout: configdef.RelayTimeoutMs.Duration(node), MinObjectBytes: configdef.RelayMinObjectBytes.Of(node),
		MemoryBytes: configdef.RelayMemoryBytes.Of(node),
		Retention:   func() time.Duration { return configdef.RelayRetentionMs.Duration(s.deps.View.Configs()) },
	}, Deps{
		Store: store.Manager.Objects(objectstore.ForRelay), Sweeps: store.Manager.Objects(objectstore.ForRelaySweep),
		MayDelete: s.MayDelete, LoadIn: s.deps.LoadIn, Clock: s.deps.Clock, Logger: s.deps.Logger,
	})
	s.unregisterMetrics = s.deps.Metrics.Register(r.Collect)
	s.relay.Store(r)
}

// Close stops the relay, if it runs.
func (s *Service) Close() {
	if r := s.relay.Load(); r != nil {
		s.unregisterMetrics()
		r.Close()
	}
}

// Running returns the relay, or nil.
func (s *Service) Running() *Relay {
	return s.relay.Load()
}

// MayDelete returns why the relay must not delete its objects, or nil.
func (s *Service) MayDelete() error {
	if s.deps.View.Unconfirmed() {
		return errors.New("the restore of this cluster is not confirmed")
	}
	if problem := s.deps.Ownership.WhyNotOwner(); problem != "" {
		return fmt.Errorf("this cluster does not own the store: %s", problem)
	}
	return s.deps.Ownership.WrongStore()
}

// States is the source of report.Relays.
func (s *Service) States(context.Context, report.Query) (out report.Result[report.Relay]) {
	if r := s.relay.Load(); r != nil {
		out.Rows = append(out.Rows, r.State())
	}
	return out
}

// ErrNoRelay is the answer of an instance that does not relay.
var ErrNoRelay = errcode.CoordinatorNotAvailable.Errorf("this tiering instance does not relay: it is starting or in a drill, or lacks broker.rack or the cluster's store")

// Upload implements storagerpc.Relay.
func (s *Service) Upload(ctx context.Context, req *storagerpc.RelayBytes) (*tieringv1.RelayUploadResponse, error) {
	if r := s.relay.Load(); r != nil && s.deps.Ownership.MayRelay(ctx) {
		s.deps.Ownership.NoteRelayed()
		return r.Upload(ctx, req)
	}
	req.Payload.Free()
	return nil, ErrNoRelay
}

// Load implements storagerpc.Relay.
func (s *Service) Load(ctx context.Context, req *tieringv1.RelayLoadRequest) (*tieringv1.RelayLoadResponse, error) {
	if r := s.relay.Load(); r != nil {
		return r.Load(ctx, req)
	}
	return nil, ErrNoRelay
}

// Resolve implements storagerpc.Relay.
func (s *Service) Resolve(ctx context.Context, req *tieringv1.RelayResolveRequest) (*storagerpc.RelayBytes, error) {
	if r := s.relay.Load(); r != nil {
		return r.Resolve(ctx, req)
	}
	return nil, ErrNoRelay
}
