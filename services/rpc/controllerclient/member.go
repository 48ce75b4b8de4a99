package controllerclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// defaultHeartbeatInterval is Kafka's broker.heartbeat.interval.ms.
	defaultHeartbeatInterval = 2 * time.Second
	// eagerInterval is the heartbeat interval while a member waits to be unfenced or to shut down.
	eagerInterval = 50 * time.Millisecond
	// leaveTimeout bounds Stop when the controllers are unreachable.
	leaveTimeout = 5 * time.Second
)

var registerBackoff = backoff.Policy{Base: eagerInterval, Max: time.Second}

// MemberConfig describes a gateway, coordinator or tiering instance.
type MemberConfig struct {
	Kind      controllerv1.ServiceKind
	ID        int32
	ClusterID string
	Rack      string
	Endpoints []*controllerv1.Endpoint
	Version   string
	// Host is the name of a gateway's host or pod.
	Host string
	// AppliedOffset returns the instance's metadata offset; it is unfenced once it has caught up.
	AppliedOffset func() int64
	// HeartbeatInterval is 2 s when it is 0.
	HeartbeatInterval time.Duration
	Logger            *slog.Logger
}

// Instance identifies a coordinator, or an instance of tiering or mirroring, and holds its settings.
type Instance struct {
	NodeID int32
	// ClusterID may be empty, and the instance then joins whichever cluster its controllers have. Rack is broker.rack.
	ClusterID, Rack, Version string
	// Endpoints are the addresses that it is registered with. One must have the name metadata.GRPCEndpoint.
	Endpoints []metadata.Endpoint
	// Properties are the startup settings, by Kafka's names; missing ones take their defaults.
	Properties map[string]string
}

// Member creates the member of an instance that follows the metadata as image shows it.
func (i Instance) Member(c *Client, kind controllerv1.ServiceKind, image func() *metadata.Image, logger *slog.Logger) *Member {
	config := MemberConfig{
		Kind: kind, ID: i.NodeID, ClusterID: i.ClusterID, Rack: i.Rack, Version: i.Version, AppliedOffset: func() int64 { return image().Offset() },
		HeartbeatInterval: configdef.BrokerHeartbeatIntervalMs.Duration(configdef.NewNode(i.Properties)), Logger: logger,
	}
	for _, e := range i.Endpoints {
		config.Endpoints = append(config.Endpoints, &controllerv1.Endpoint{Name: e.Name, Host: e.Host, Port: uint32(e.Port)})
	}
	return NewMember(c, config)
}

// Member keeps an instance registered: it sends heartbeats, registers again if the controller forgot it, and unregisters at Stop.
// It is a lifecycle.Service, ready while the instance is registered and unfenced.
type Member struct {
	controller  *Client
	config      MemberConfig
	incarnation uuid.UUID

	cancel context.CancelFunc
	done   chan struct{}
	wake   chan struct{}

	mu sync.Mutex
	// stopping is set by AnnounceStop, and stopAnnounced once the registration says so.
	stopping, stopAnnounced bool
	// epoch is the registration epoch; -1 while there is none.
	epoch        int64
	fenced       bool
	wantShutdown bool
	// released means that the controller has approved the shutdown that Leave asked for.
	released bool
	// refusal is why the last registration failed.
	refusal error
	// changed is closed and replaced whenever one of the fields above changes.
	changed chan struct{}
}

// NewMember creates a member; Start registers it.
func NewMember(c *Client, config MemberConfig) *Member {
	config.HeartbeatInterval = cmp.Or(config.HeartbeatInterval, defaultHeartbeatInterval)
	return &Member{
		controller:  c,
		config:      config,
		incarnation: uuid.Random(),
		done:        make(chan struct{}),
		wake:        make(chan struct{}, 1),
		epoch:       -1,
		fenced:      true,
		changed:     make(chan struct{}),
	}
}

// Start registers in the background; Await and Ready report the result.
func (m *Member) Start(ctx context.Context) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	m.cancel = cancel
	go m.run(ctx)
	return nil
}

// Stop calls Leave, unless the owner already has, and stops the heartbeats. Unreachable controllers are no failure: the whole
// cluster may be stopping, and the registration expires anyway.
func (m *Member) Stop(ctx context.Context) error {
	leaveCtx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if !m.leaving() {
		if err := m.Leave(leaveCtx); err != nil {
			m.config.Logger.Warn("the controller does not respond; stopping without unregistering", "error", err)
		}
	}
	m.cancel()
	<-m.done
	return nil
}

// Failed returns nil: a member retries indefinitely.
func (m *Member) Failed() <-chan error { return nil }

// Ready returns nil while the instance is registered and unfenced.
func (m *Member) Ready() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.wantShutdown:
		return errors.New("leaving the cluster")
	case m.epoch < 0 && m.refusal != nil:
		return fmt.Errorf("cannot register with the controller: %w", m.refusal)
	case m.epoch < 0:
		return errors.New("not registered with the controller yet")
	case m.fenced:
		return errors.New("fenced by the controller")
	}
	return nil
}

// Epoch returns the epoch of the registration, -1 while there is none.
func (m *Member) Epoch() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.epoch
}

// Await waits until the instance is registered and unfenced.
func (m *Member) Await(ctx context.Context) error {
	return m.await(ctx, func() bool { return m.epoch >= 0 && !m.fenced })
}

// AnnounceStop marks a gateway's registration as stopping, in the background. Heartbeats continue until Stop.
func (m *Member) AnnounceStop() {
	m.update(func() { m.stopping = true })
	lifecycle.Wake(m.wake)
}

// Leave asks the controller to move the instance's work to others, and waits for its approval. Heartbeats continue until Stop.
func (m *Member) Leave(ctx context.Context) error {
	m.update(func() { m.wantShutdown = true })
	lifecycle.Wake(m.wake)
	return m.await(ctx, func() bool { return m.released || m.epoch < 0 })
}

func (m *Member) await(ctx context.Context, met func() bool) error {
	for {
		m.mu.Lock()
		ok := met()
		changed := m.changed
		m.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (m *Member) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	close(m.changed)
	m.changed = make(chan struct{})
}

func (m *Member) run(ctx context.Context) {
	defer close(m.done)
	for ctx.Err() == nil {
		if m.Epoch() < 0 && !m.join(ctx) {
			return
		}
		m.announceStop(ctx)
		m.pause(ctx, m.beat(ctx))
	}
}

// register sends one registration. If the controller knows this incarnation already, it replaces the endpoints and keeps the epoch.
func (m *Member) register(ctx context.Context) error {
	req := &controllerv1.RegisterServiceRequest{
		Kind:          m.config.Kind,
		Id:            m.config.ID,
		IncarnationId: m.incarnation[:],
		ClusterId:     m.config.ClusterID,
		Rack:          m.config.Rack,
		Endpoints:     m.config.Endpoints,
		Version:       m.config.Version,
		Host:          m.config.Host,
	}
	m.mu.Lock()
	stopping := m.stopping
	m.mu.Unlock()
	if stopping {
		req.Endpoints = stoppingEndpoints(req.GetEndpoints())
	}
	resp, err := ask(ctx, m.controller, true, controllerv1.ControllerClient.RegisterService, req)
	if err != nil {
		return err
	}
	m.update(func() {
		m.fenced = m.fenced || m.epoch != resp.GetEpoch()
		m.epoch = resp.GetEpoch()
		m.released = false
		m.refusal = nil
		m.stopAnnounced = stopping
	})
	return nil
}

func stoppingEndpoints(endpoints []*controllerv1.Endpoint) (renamed []*controllerv1.Endpoint) {
	for _, e := range endpoints {
		e = proto.CloneOf(e)
		e.Name = metadata.StoppingEndpoint(e.GetName())
		renamed = append(renamed, e)
	}
	return renamed
}

// announceStop carries out AnnounceStop: it registers again, with the endpoints renamed as stopping. If that fails, run calls it again
// before the next heartbeat.
func (m *Member) announceStop(ctx context.Context) {
	m.mu.Lock()
	due := m.stopping && !m.stopAnnounced && !m.wantShutdown
	m.mu.Unlock()
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	if err := m.register(ctx); err != nil {
		m.config.Logger.Warn("cannot tell the controller yet that this gateway is stopping", "id", m.config.ID, "error", err)
	}
}

// join registers, and retries until that succeeds. It returns false if the member is stopped first.
func (m *Member) join(ctx context.Context) bool {
	lastCode := errcode.None
	for attempt := 1; !m.leaving(); attempt++ {
		err := m.register(ctx)
		if err == nil {
			m.config.Logger.Info("registered with the controller", "kind", m.config.Kind.String(), "id", m.config.ID, "epoch", m.Epoch())
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		m.update(func() { m.refusal = err })
		if code := errcode.Of(err); code != lastCode {
			// Log each kind of failure once: a previous incarnation's session, for example, takes seconds to expire.
			m.config.Logger.Warn("cannot register with the controller yet", "kind", m.config.Kind.String(), "id", m.config.ID, "error", err)
			lastCode = code
		}
		if lifecycle.Sleep(ctx, backoff.Jitter(registerBackoff.Delay(attempt))) != nil {
			return false
		}
	}
	return false
}

func (m *Member) leaving() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.wantShutdown
}

// beat sends one heartbeat and returns when the next is due.
func (m *Member) beat(ctx context.Context) time.Duration {
	m.mu.Lock()
	req := &controllerv1.ServiceHeartbeatRequest{
		Kind:          m.config.Kind,
		Id:            m.config.ID,
		Epoch:         m.epoch,
		WantShutdown:  m.wantShutdown,
		AppliedOffset: m.config.AppliedOffset(),
	}
	m.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, max(m.config.HeartbeatInterval, attemptTimeout))
	defer cancel()
	resp, err := ask(ctx, m.controller, true, controllerv1.ControllerClient.ServiceHeartbeat, req)
	switch code := errcode.Of(err); {
	case err == nil:
		m.update(func() {
			m.fenced = resp.GetFenced()
			m.released = req.WantShutdown && resp.GetShouldShutdown()
		})
		awaitsShutdown := req.WantShutdown && !resp.GetShouldShutdown()
		if resp.GetFenced() || awaitsShutdown {
			return eagerInterval
		}
	case code == errcode.StaleBrokerEpoch || code == errcode.BrokerIdNotRegistered:
		m.config.Logger.Warn("this instance is no longer registered; registering again", "kind", m.config.Kind.String(), "id", m.config.ID, "error", err)
		m.update(func() {
			m.epoch = -1
			m.fenced = true
		})
		return 0
	default:
		m.config.Logger.Warn("heartbeat failed", "kind", m.config.Kind.String(), "id", m.config.ID, "error", err)
	}
	return m.config.HeartbeatInterval
}

// pause waits until the next heartbeat is due or the member has something to report.
func (m *Member) pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-m.wake:
	case <-ctx.Done():
	}
}
