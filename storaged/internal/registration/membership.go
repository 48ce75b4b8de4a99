// Package registration keeps a storage node registered with the controller: registration, heartbeats and controlled shutdown.
//
// It owns the broker epoch. It must never decide when the node can serve: the node reports its progress, and the controller
// unfences it.
package registration

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/controllerclient"
)

const (
	registrationVersion = 4
	heartbeatVersion    = 2
	// shutdownInterval is the pause between heartbeats while the controller moves leaders away. A controller that has not answered
	// for shutdownTimeout is not waited for: the whole cluster may be stopping.
	shutdownInterval = 100 * time.Millisecond
	shutdownTimeout  = 5 * time.Second
)

var retryBackoff = backoff.Policy{Base: 50 * time.Millisecond, Max: 2 * time.Second}

// Config describes the node.
type Config struct {
	NodeID int32
	// ClusterID returns the cluster's id; empty while it is not known, which a new node learns from the metadata log.
	ClusterID   func() string
	Incarnation uuid.UUID
	Endpoints   []metadata.Endpoint
	// Rack is empty for none.
	Rack string
	// LogDirs and OfflineDirs are the directories that work and those that have failed; Cordoned those that take no new
	// replicas.
	LogDirs     func() []uuid.UUID
	OfflineDirs func() []uuid.UUID
	Cordoned    func() []uuid.UUID
	// FullDirs are those that refuse produce.
	FullDirs func() []uuid.UUID
	// Disks, if set, describes what else is wrong with the directories.
	Disks func() heartbeat.Disks
	// Logs describes the logs that the controller needs to know about.
	Logs func() []heartbeat.Log
	// ReadyNotices returns the offsets of the notices whose leaders are ready to be replaced.
	ReadyNotices func() []int64
	// PreviousEpoch is that of the last run when it ended cleanly; -1 otherwise.
	PreviousEpoch int64
	// Applied is the metadata offset that the node has applied.
	Applied func() int64
	// Registered is called with each new epoch, Fatal when the controller will never take this node.
	Registered func(epoch int64)
	Fatal      func(error)
	// Holder returns the endpoints registered under this node's id.
	Holder func() []metadata.Endpoint
	// TurnTimeout is how long the controller may defer a shutdown that would leave partitions below min.insync.replicas.
	TurnTimeout time.Duration
	// Interval is that of heartbeats (broker.heartbeat.interval.ms).
	Interval time.Duration
	Logger   *slog.Logger
}

// Member keeps the node registered. It is safe for concurrent use.
type Member struct {
	config     Config
	controller controllerclient.Requester
	// nudge asks for a heartbeat at once.
	nudge chan struct{}
	stop  context.CancelFunc
	done  chan struct{}
	// silentSince is when the first of the unanswered heartbeats of a leaving node was sent, or zero. Only run's goroutine uses it.
	silentSince time.Time

	mu       sync.Mutex
	epoch    int64
	fenced   bool
	leaving  bool
	released bool
	// The controller defers a shutdown that would leave partitions below min.insync.replicas. deferred is its reason while it does,
	// and turnDeadline is when the node stops offering to wait.
	turnDeadline time.Time
	deferred     string
	// refusal is why the last registration failed.
	refusal error
	// changed is closed and recreated when any of the above changes.
	changed chan struct{}
}

// New creates a member that does nothing until it is started.
func New(c Config, controller controllerclient.Requester) *Member {
	return &Member{
		config: c, controller: controller, nudge: make(chan struct{}, 1), done: make(chan struct{}),
		epoch: -1, fenced: true, changed: make(chan struct{}),
	}
}

// Start begins to register and returns at once.
func (m *Member) Start(ctx context.Context) {
	// The context bounds the start only.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	m.stop = cancel
	go m.run(ctx)
}

// Stop stops the heartbeats.
func (m *Member) Stop() {
	m.stop()
	<-m.done
}

// Epoch is the node's epoch; -1 while it is not registered.
func (m *Member) Epoch() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.epoch
}

// Ready is nil while the node is registered and unfenced.
func (m *Member) Ready() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.deferred != "":
		return errors.New("waiting for its turn to shut down: " + m.deferred)
	case m.epoch < 0 && m.refusal != nil:
		return fmt.Errorf("the node cannot register: %w", m.refusal)
	case m.epoch < 0:
		return errors.New("the node is not registered yet")
	case m.fenced:
		return errors.New("the node is fenced until it has applied the metadata and opened its logs")
	case m.leaving:
		return errors.New("the node is shutting down")
	}
	return nil
}

// Nudge triggers an immediate heartbeat if the node is fenced or shutting down.
func (m *Member) Nudge() {
	m.mu.Lock()
	awaitsController := m.fenced || m.leaving
	m.mu.Unlock()
	if awaitsController {
		m.Heartbeat()
	}
}

// Heartbeat triggers an immediate heartbeat.
func (m *Member) Heartbeat() { lifecycle.Wake(m.nudge) }

// Leave requests a controlled shutdown and waits until the controller allows it or the context is done.
func (m *Member) Leave(ctx context.Context) error {
	m.update(func() {
		m.leaving = true
		m.turnDeadline = time.Now().Add(m.config.TurnTimeout)
	})
	m.Heartbeat()
	for {
		m.mu.Lock()
		released := m.released || m.epoch < 0
		changed := m.changed
		m.mu.Unlock()
		if released {
			return nil
		}
		select {
		case <-changed:
		case <-m.done:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("controlled shutdown: %w", ctx.Err())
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
	for m.register(ctx) {
		for m.beat(ctx) {
		}
	}
}

// register retries until the controller has given an epoch. It returns false if the node stops or leaves first, or is of another cluster.
func (m *Member) register(ctx context.Context) bool {
	logged := ""
	for attempt := 1; ctx.Err() == nil; attempt++ {
		epoch, err := m.tryRegister(ctx)
		switch {
		case err == nil:
			m.config.Logger.Info("registered", "epoch", epoch)
			m.update(func() {
				m.epoch = epoch
				m.fenced = true
				m.refusal = nil
			})
			m.config.Registered(epoch)
			return true
		case errcode.Of(err) == errcode.InconsistentClusterId:
			m.config.Fatal(fmt.Errorf("register storage node %d: %w", m.config.NodeID, err))
			return false
		case ctx.Err() == nil:
			if errcode.Of(err) == errcode.DuplicateBrokerRegistration {
				err = metadata.IDInUse("storage node", m.config.NodeID, m.config.Holder())
			}
			m.update(func() { m.refusal = err })
			needsOperator := errcode.Of(err) == errcode.PolicyViolation
			if needsOperator && err.Error() != logged {
				m.config.Logger.Warn("cannot register with the controller yet", "error", err)
				logged = err.Error()
			}
		}
		m.mu.Lock()
		leaving := m.leaving
		m.mu.Unlock()
		if leaving {
			return false
		}
		m.pause(ctx, backoff.Jitter(retryBackoff.Delay(attempt)))
	}
	return false
}

func (m *Member) tryRegister(ctx context.Context) (int64, error) {
	cluster := m.config.ClusterID()
	if cluster == "" {
		return -1, errors.New("the cluster's id is not known yet")
	}
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.Version = registrationVersion
	req.BrokerID = m.config.NodeID
	req.ClusterID = cluster
	req.IncarnationID = m.config.Incarnation
	for _, e := range m.config.Endpoints {
		l := kmsg.NewBrokerRegistrationRequestListener()
		l.Name = e.Name
		l.Host = e.Host
		l.Port = e.Port
		l.SecurityProtocol = e.SecurityProtocol
		req.Listeners = append(req.Listeners, l)
	}
	for _, f := range feature.All() {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	if m.config.Rack != "" {
		req.Rack = &m.config.Rack
	}
	req.LogDirs = sorted(m.config.LogDirs())
	req.PreviousBrokerEpoch = m.config.PreviousEpoch
	r, err := request[*kmsg.BrokerRegistrationResponse](ctx, m, req)
	if err != nil {
		return -1, err
	}
	return r.BrokerEpoch, heartbeat.Refusal(r)
}

// sorted are directory ids in the order that the controller expects.
func sorted(ids []uuid.UUID) [][16]byte {
	out := make([][16]byte, len(ids))
	for i, id := range ids {
		out[i] = id
	}
	slices.SortFunc(out, func(a, b [16]byte) int { return slices.Compare(a[:], b[:]) })
	return out
}

func request[R kmsg.Response](ctx context.Context, m *Member, req kmsg.Request) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, max(m.config.Interval, time.Second))
	defer cancel()
	return controllerclient.Ask[R](ctx, m.controller, req, controllerclient.Sender{Principal: "User:ANONYMOUS", Trusted: true})
}

// beat sends a heartbeat and waits for the next; false when the node must register again, or the context has ended.
func (m *Member) beat(ctx context.Context) bool {
	m.mu.Lock()
	epoch := m.epoch
	leaving := m.leaving
	turnDeadline := m.turnDeadline
	m.mu.Unlock()
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.Version = heartbeatVersion
	req.BrokerID = m.config.NodeID
	req.BrokerEpoch = epoch
	req.CurrentMetadataOffset = m.config.Applied()
	// A node that has not yet seen its own registration has not seen what it leads either.
	req.WantFence = req.CurrentMetadataOffset < epoch
	req.WantShutdown = leaving
	if time.Now().Before(turnDeadline) {
		heartbeat.OfferToWait(req)
	}
	heartbeat.SetFullDirs(req, m.config.FullDirs())
	if m.config.Disks != nil {
		heartbeat.SetDisks(req, m.config.Disks())
	}
	// The logs are described after the offset was read, so that the node is never unfenced on a description from before that offset.
	heartbeat.SetLogs(req, m.config.Logs())
	heartbeat.SetReadyNotices(req, m.config.ReadyNotices())
	req.OfflineLogDirs = sorted(m.config.OfflineDirs())
	req.CordonedLogDirs = sorted(m.config.Cordoned())
	sent := time.Now()

	r, err := request[*kmsg.BrokerHeartbeatResponse](ctx, m, req)
	if ctx.Err() != nil {
		return false
	}
	if err == nil {
		err = errcode.Code(r.ErrorCode).Err()
	}
	switch code := errcode.Of(err); {
	case err == nil:
		m.applyHeartbeat(r)
	case code == errcode.StaleBrokerEpoch || code == errcode.BrokerIdNotRegistered:
		m.config.Logger.Warn("the registration is stale; registering again", "error", err)
		m.update(func() {
			m.epoch = -1
			m.fenced = true
		})
		return false
	default:
		m.config.Logger.Warn("heartbeat failed", "error", err)
	}
	wait := m.config.Interval
	if leaving {
		wait = shutdownInterval
		m.giveUp(sent, err)
	} else if err != nil {
		wait = min(retryBackoff.Max, m.config.Interval)
	}
	m.pause(ctx, wait)
	return ctx.Err() == nil
}

// giveUp takes the outcome of a leaving node's heartbeat. Once heartbeats have failed for shutdownTimeout, it lets Leave return without
// the controller's approval.
func (m *Member) giveUp(sent time.Time, err error) {
	switch {
	case err == nil:
		m.silentSince = time.Time{}
	case m.silentSince.IsZero():
		m.silentSince = sent
	case time.Since(m.silentSince) >= shutdownTimeout:
		m.config.Logger.Warn("the controller does not respond; skipping controlled shutdown", "error", err)
		m.update(func() { m.released = true })
	}
}

func (m *Member) applyHeartbeat(r *kmsg.BrokerHeartbeatResponse) {
	m.update(func() {
		if m.fenced != r.IsFenced {
			m.config.Logger.Info("fencing state changed", "fenced", r.IsFenced)
		}
		deferred := heartbeat.Deferred(r)
		switch left := time.Until(m.turnDeadline); {
		case deferred != "" && m.deferred == "":
			m.config.Logger.Warn("waiting for its turn to shut down", "reason", deferred, "at_most", left.Round(time.Second))
		case deferred == "" && m.deferred != "" && left <= 0:
			m.config.Logger.Warn("shutting down out of turn; raise shutdown.timeout.ms to wait longer", "reason", m.deferred)
		}
		m.fenced = r.IsFenced
		m.deferred = deferred
		m.released = m.released || (m.leaving && r.ShouldShutdown)
	})
}

// pause waits for a duration, a call of Heartbeat or the end of the context, whichever comes first.
func (m *Member) pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-m.nudge:
	case <-ctx.Done():
	}
}
