package tenantusage

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	reportTimeout = 2 * time.Second
	// tallyRetention is how long a deleted tenant's tally outlives it.
	tallyRetention = time.Hour
)

// reportSpacing bounds the reports that a flood of connections can cause. Each looks at all tenants, so this grows with their number.
func reportSpacing(tenants *tenant.Set) time.Duration {
	if len(tenants.All()) == 0 {
		return 0
	}
	return min(max(20*time.Millisecond, time.Duration(len(tenants.All()))*100*time.Microsecond), reportInterval/2)
}

// Config is what a Meter needs.
type Config struct {
	Kind  controllerv1.ServiceKind
	ID    int32
	Image func() metadata.Reader
	// Report calls the active controller.
	Report func(context.Context, *controllerv1.ReportTenantsRequest) (*controllerv1.ReportTenantsResponse, error)
	Logger *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// Sizes lists what a service holds of a limit. A topic may occur many times.
type Sizes func(add func(topic string, n int64))

// Meter holds the tallies of a process, one for each tenant, and reports them to the controller at each reportInterval. Now and then it
// also cuts a batch: it takes the traffic that the tallies have counted, and sends that for the bill until the controller acknowledges
// it.
//
// It is a lifecycle.Service, and sends nothing without tenants.
type Meter struct {
	config      Config
	incarnation string
	sizes       map[tenant.Limit]Sizes
	wake        chan struct{}
	cancel      context.CancelFunc
	running     sync.WaitGroup
	// failing is set while the controller does not answer.
	failing atomic.Bool
	// hasTotals is set once the controller has answered.
	hasTotals atomic.Bool

	// mu is taken before a tally's.
	mu      sync.RWMutex
	tallies map[tenant.Prefix]*Tally

	// The rest belongs to the reporting goroutine. batches are not acknowledged yet, oldest first.
	batches        []*controllerv1.TrafficBatch
	sequence       int64
	cutAt, ratedAt time.Time
	// totals are the controller's, as of their version.
	totals  map[string]*controllerv1.TenantLevels
	version int64
	// accounts has one entry for each of listed, in the same order.
	listed   *tenant.Set
	accounts []account
	// remoteShards are those that the last sample of remote bytes has covered.
	remoteShards []int32
	// reportID is the controller's name for what the accounts have claimed; 0 if it may lack some of that.
	reportID int64
}

// NewMeter creates a Meter.
func NewMeter(c Config) *Meter {
	return &Meter{
		config: c, incarnation: uuid.Random().String(), sizes: map[tenant.Limit]Sizes{}, wake: make(chan struct{}, 1),
		tallies: map[tenant.Prefix]*Tally{}, cutAt: time.Now(), ratedAt: time.Now(),
	}
}

// Measure sets the source of a limit's use, which replaces what was added since it was last asked. It must be called before Start.
func (m *Meter) Measure(l tenant.Limit, sizes Sizes) { m.sizes[l] = sizes }

// MeasureRemote is Measure for remote bytes. Their source returns the shards of tiering that it has covered, so that the controller
// can tell when a total lacks one.
func (m *Meter) MeasureRemote(sizes func(add func(topic string, n int64)) (shards []int32)) {
	m.Measure(tenant.RemoteBytes, func(add func(string, int64)) { m.remoteShards = sizes(add) })
}

// Of returns a tenant's tally; nil for the empty prefix or a nil Meter.
func (m *Meter) Of(p tenant.Prefix) *Tally {
	if m == nil || p == "" {
		return nil
	}
	m.mu.RLock()
	t := m.tallies[p]
	m.mu.RUnlock()
	if t != nil {
		return t
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tallies[p] == nil {
		p = p.Clone()
		now := time.Now()
		m.tallies[p] = &Tally{meter: m, prefix: p, existedAt: now, samples: []trafficSample{{at: now}}}
		m.tallies[p].observe(m.config.Image().Tenants().Get(p), now)
	}
	return m.tallies[p]
}

// Outdated reports whether the totals are those of the controller's last answer, because it gives no new ones.
func (m *Meter) Outdated() bool { return m != nil && m.failing.Load() }

// hurry asks for an early report.
func (m *Meter) hurry() { lifecycle.Wake(m.wake) }

// Start begins to report.
func (m *Meter) Start(ctx context.Context) error {
	m.cutAt = m.config.Clock.Now() // The cluster's time was not known when the meter was created.
	ctx, m.cancel = context.WithCancel(context.WithoutCancel(ctx))
	m.running.Go(func() {
		regular := time.NewTimer(lifecycle.UntilTick(time.Now(), reportInterval))
		defer regular.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-regular.C:
				regular.Reset(lifecycle.UntilTick(time.Now(), reportInterval))
				m.sample()
			case <-m.wake:
			}
			err := m.report(ctx)
			if err != nil && !m.failing.Load() && ctx.Err() == nil {
				m.config.Logger.Warn("cannot report the tenants' usage to the active controller; keeping the last totals", "error", err)
			}
			m.failing.Store(err != nil)
			_ = lifecycle.Sleep(ctx, reportSpacing(m.config.Image().Tenants())) // The select sees a cancellation.
		}
	})
	return nil
}

// Stop bills the remaining traffic, or logs it if the controllers are unreachable.
func (m *Meter) Stop(ctx context.Context) error {
	m.cancel()
	m.running.Wait()
	for m.cut(m.config.Clock.Now()); len(m.batches) > 0; {
		if err := m.report(ctx); err != nil {
			m.config.Logger.Warn("stopping with traffic that may be missing from the tenants' usage report", "traffic", m.batches, "error", err)
			break
		}
	}
	return nil
}

// Failed returns nil: reports are retried indefinitely.
func (*Meter) Failed() <-chan error { return nil }

// Ready returns nil.
func (*Meter) Ready() error { return nil }

// sample asks the sources, measures the rates, and cuts a batch if one is due.
func (m *Meter) sample() {
	now := m.config.Clock.Now()
	tenants := m.config.Image().Tenants()
	if dayOf(now) != dayOf(m.cutAt) || len(m.batches) == 0 && now.Sub(m.cutAt) >= billInterval(tenants) {
		m.cut(now)
	}
	if tenants == nil {
		return
	}
	m.list(tenants)
	if now.Sub(m.ratedAt) >= rateInterval {
		m.ratedAt = now
		for i := range m.accounts {
			m.accounts[i].tally.measureRates(now)
		}
	}
	for l, sizes := range m.sizes {
		sums := map[tenant.Prefix]int64{}
		sizes(func(topic string, n int64) { sums[tenant.PrefixOf(topic)] += n })
		for i := range m.accounts {
			t := m.accounts[i].tally
			t.mu.Lock()
			t.own[l] = sums[t.prefix]
			t.mu.Unlock()
		}
	}
}

// cut moves the traffic into a batch, and drops the tallies of deleted tenants. A batch never changes, so that it can be resent.
func (m *Meter) cut(now time.Time) {
	traffic := map[string]*controllerv1.TenantTraffic{}
	m.mu.Lock()
	defer m.mu.Unlock()
	for p, t := range m.tallies {
		t.mu.Lock()
		used := t.cutTraffic()
		t.observe(m.config.Image().Tenants().Get(p), now)
		if now.Sub(t.existedAt) > tallyRetention {
			delete(m.tallies, p)
			delete(m.totals, string(p))
		}
		t.mu.Unlock()
		if used != nil {
			traffic[string(p)] = used
		}
	}
	if len(traffic) > 0 {
		m.sequence++
		m.batches = append(m.batches, &controllerv1.TrafficBatch{Sequence: m.sequence, TimestampMs: m.cutAt.UnixMilli(), Traffic: traffic})
	}
	m.cutAt = now
}
