// Package load measures how busy a gateway is and what its clients wait for, and explains that with the load of other services.
//
// It owns the recent history of those measurements. It must never delay or refuse a request.
package load

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/processload"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

const (
	// Tick is how often Monitor.Tick must be called at least.
	Tick         = time.Second
	historySlots = int(report.HistoryLength / report.SampleInterval)
)

// Totals are a gateway's counts since its start, and its open connections.
type Totals struct {
	Connections                 int
	ListenerConnections         map[string]int
	BytesIn, BytesOut, Requests int64
	ProduceLatency              telemetry.Distribution
	Errors                      map[errcode.Code]int64
}

// Usage is how much of something each tenant uses, in any one unit. Clients outside tenants have the empty prefix.
type Usage map[tenant.Prefix]float64

func (u Usage) add(other Usage) {
	for prefix, amount := range other {
		u[prefix] += amount
	}
}

func (u Usage) total() (sum float64) {
	for _, amount := range u {
		sum += amount
	}
	return sum
}

// Server is the part of a gateway that has the connections.
type Server interface {
	Totals() Totals
	// WaitingForMemory counts the connections that do.
	WaitingForMemory() int64
	// MemoryByTenant is in bytes.
	MemoryByTenant() Usage
	// RecentCores is what fair sharing has charged lately for logins, and for each tenant's requests.
	RecentCores() (logins float64, requests Usage)
}

// Deps are what a Monitor looks at.
type Deps struct {
	Server  Server
	Image   func() metadata.Reader
	Process func() processload.Reading
}

// reading is the state of the gateway at one time.
type reading struct {
	processload.Reading
	Totals
}

// Monitor watches one gateway. It is safe for concurrent use. A nil Monitor ignores what handlers tell it.
type Monitor struct {
	id                      int32
	deps                    Deps
	link, leader, followers *telemetry.Histogram
	// timedAt is when an append was last timed because none had been for a while, in Unix nanoseconds.
	timedAt atomic.Int64
	// awaited has a *Call as the key for each remote read in progress.
	awaited sync.Map

	mu sync.Mutex
	// readings has the start and the end of each interval, oldest first.
	readings []reading
	// ticks counts those of this interval, and memoryTicks those at which a connection was waiting for memory.
	ticks, memoryTicks int
	calls              map[subject]*calls
	// delays has what delayed clients in the last complete interval.
	delays map[subject]Delay
	remote remoteTraffic
}

// New creates the monitor of a gateway.
func New(id int32) *Monitor {
	return &Monitor{
		id:        id,
		link:      telemetry.NewHistogram(),
		leader:    telemetry.NewHistogram(),
		followers: telemetry.NewHistogram(),
		calls:     map[subject]*calls{},
	}
}

// Watch begins the first interval, and must precede all other calls. The server is built from handlers that need the monitor, so
// New cannot have it.
func (m *Monitor) Watch(deps Deps) {
	m.deps = deps
	first := m.read()
	m.readings = []reading{first}
	m.remote.begin(first.At)
}

func (m *Monitor) read() reading { return reading{m.deps.Process(), m.deps.Server.Totals()} }

// Provide adds the gateway's parts of reports.
func (m *Monitor) Provide(sources *reportrpc.Sources) {
	reportrpc.Provide(sources, report.Gateways, m.gateway)
	reportrpc.Provide(sources, Delays, m.lastingDelays)
	reportrpc.Provide(sources, report.HotPartitions, m.hotPartitions)
	reportrpc.Provide(sources, report.Throughput, m.throughput)
}

// Tick ends an interval when one is due. Intervals are aligned to the wall clock, so that those of all processes match. Only one
// goroutine may call it.
func (m *Monitor) Tick(now time.Time) {
	waiting := m.deps.Server.WaitingForMemory()
	m.mu.Lock()
	m.ticks++
	if waiting > 0 {
		m.memoryTicks++
	}
	began := m.readings[len(m.readings)-1]
	m.mu.Unlock()
	if sampleTime(now).Equal(sampleTime(began.At)) {
		return
	}
	m.countAwaited(now)
	ended := m.read() // This takes too long for the mutex, which appends need.
	m.mu.Lock()
	defer m.mu.Unlock()
	m.judgeInterval(began, ended)
	m.remote.endInterval(ended.At, m.deps.Image())
	m.readings = append(m.readings, ended)
	m.readings = m.readings[max(0, len(m.readings)-historySlots-1):]
}

func sampleTime(t time.Time) time.Time { return t.Truncate(report.SampleInterval).UTC() }

func (r reading) loadSince(earlier reading) report.GatewayLoad {
	seconds := max(r.At.Sub(earlier.At), Tick).Seconds()
	latency := r.ProduceLatency.Since(earlier.ProduceLatency)
	errorRates := map[string]float64{}
	for code, n := range r.Errors {
		if n > earlier.Errors[code] {
			errorRates[code.Name()] += float64(n-earlier.Errors[code]) / seconds
		}
	}
	return report.GatewayLoad{
		Connections:       r.Connections,
		BytesInPerSecond:  float64(r.BytesIn-earlier.BytesIn) / seconds,
		BytesOutPerSecond: float64(r.BytesOut-earlier.BytesOut) / seconds,
		RequestsPerSecond: float64(r.Requests-earlier.Requests) / seconds,
		CPU:               r.Since(earlier.Reading),
		MemoryBytes:       r.MemoryBytes,
		MemoryLimitBytes:  r.MemoryLimitBytes,
		ProduceP50Seconds: latency.Quantile(0.5),
		ProduceP99Seconds: latency.Quantile(0.99),
		ErrorsPerSecond:   errorRates,
	}
}

func (m *Monitor) gateway(_ context.Context, q report.HistoryQuery) report.Result[report.Gateway] {
	now := m.read()
	m.mu.Lock()
	defer m.mu.Unlock()
	lastIntervalBegan := m.readings[max(0, len(m.readings)-2)]
	row := report.Gateway{ID: m.id, GatewayLoad: new(now.loadSince(lastIntervalBegan)), ListenerConnections: now.ListenerConnections}
	if q.History {
		for i, r := range m.readings[1:] {
			row.History = append(row.History, report.GatewaySample{Time: sampleTime(r.At), GatewayLoad: r.loadSince(m.readings[i])})
		}
	}
	return report.Result[report.Gateway]{Rows: []report.Gateway{row}}
}

// Collect reports the metrics.
func (m *Monitor) Collect(to *telemetry.Scrape) {
	for stage, h := range map[string]*telemetry.Histogram{"link": m.link, "leader": m.leader, "followers": m.followers} {
		to.Histogram("chancery_gateway_append_stage_seconds",
			"An append's time on the link to its leader and back, in the leader's queue and write, and waiting for followers. Small appends are sampled.",
			h, "stage", stage)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.remote.counters.CollectOut(to, "tiering")
}
