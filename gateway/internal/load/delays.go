package load

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

// At the end of each interval, a gateway notes what its clients have had to wait for: its CPU, its memory, a storage node or the remote
// tier. Each such symptom is a Delay. Those that last for report.SaturatedAfter are reported, and Explain traces them to the resource that
// is saturated.

// Delays is what gateways ask each other for report.Saturations.
const Delays report.Kind[report.Query, Delay] = "gateway-delays"

// Kind is what a gateway's clients wait for.
type Kind string

// The kinds.
const (
	CPU       Kind = "cpu"
	Memory    Kind = "memory"
	Appends   Kind = "appends"
	NodeReads Kind = "node-reads"
	TierReads Kind = "tier-reads"
)

type subject struct {
	kind Kind
	node int32
}

// Delay is a symptom at one gateway, with the figures of its last interval. Explain finds its cause.
type Delay struct {
	Gateway int32 `json:"gateway"`
	Kind    Kind  `json:"kind"`
	// Node is that of Appends and NodeReads.
	Node int32 `json:"node"`
	// Intervals counts those in a row that had the symptom.
	Intervals int `json:"intervals"`
	// Slow is the mean of the slow calls.
	Slow Stages     `json:"slow"`
	CPU  report.CPU `json:"cpu"`
	// LoginShare is the part of the clients' use of the CPU that goes to logins.
	LoginShare float64 `json:"login_share,omitempty"`
	// BytesPerSecond is what the calls have moved.
	BytesPerSecond float64 `json:"bytes_per_second"`
	// Usage is the bytes in progress, except for CPU.
	Usage Usage `json:"usage"`
}

func (d *Delay) lasted() time.Duration { return time.Duration(d.Intervals) * report.SampleInterval }

const (
	// A busy gateway is short of CPU only if it has at least one of these amounts of traffic each second. A core can serve twenty times as
	// much, or more. Traffic is counted, and not timed, because a crowded host inflates handlers' times.
	leastRequestsPerCore = 500
	leastBytesPerCore    = 8 << 20
	// assumedCores bounds what a gateway is expected to get. Without a limit, Go counts all of its host's.
	assumedCores = 2
	// leastLoginRatio is the part of the used CPU from which logins alone keep a gateway busy.
	leastLoginRatio = 0.25
)

// cpuDelay reports whether clients keep the gateway's CPU saturated. It ignores a process that is busy while it has hardly any traffic,
// such as one that runs all services and compacts a log. More gateways would not relieve it.
func (m *Monitor) cpuDelay(l report.GatewayLoad) (d Delay, isShort bool) {
	if l.BusyRatio < report.SaturatedRatio {
		return d, false
	}
	logins, usage := m.deps.Server.RecentCores()
	usage[""] += logins // No tenant is to blame for them.
	cores := min(l.LimitCores, assumedCores)
	hasTraffic := l.RequestsPerSecond >= leastRequestsPerCore*cores || l.BytesInPerSecond+l.BytesOutPerSecond >= leastBytesPerCore*cores
	hasLogins := logins > leastLoginRatio*l.UsedCores
	total := usage.total()
	return Delay{CPU: l.CPU, Usage: usage, LoginShare: logins / total}, total > 0 && (hasTraffic || hasLogins)
}

// judgeInterval replaces the delays with those of an interval that has ended. The mutex is held.
func (m *Monitor) judgeInterval(began, ended reading) {
	length := max(ended.At.Sub(began.At), report.SampleInterval)
	next := map[subject]Delay{}
	add := func(s subject, d Delay) {
		d.Gateway = m.id
		d.Kind = s.kind
		d.Node = s.node
		d.Intervals = m.delays[s].Intervals + 1
		next[s] = d
	}
	if d, isShort := m.cpuDelay(ended.loadSince(began)); isShort {
		add(subject{kind: CPU}, d)
	}
	if 2*m.memoryTicks > m.ticks {
		add(subject{kind: Memory}, Delay{})
	}
	for s, c := range m.calls {
		if !c.delayed(length) {
			continue
		}
		inProgress := Usage{}
		for prefix, byteSeconds := range c.byteSeconds {
			inProgress[prefix] = byteSeconds / length.Seconds()
		}
		add(s, Delay{Slow: c.meanOfSlow(), BytesPerSecond: c.bytes / length.Seconds(), Usage: inProgress})
	}
	m.delays = next
	m.ticks = 0
	m.memoryTicks = 0
	clear(m.calls)
}

// lastingDelays is this gateway's part of the report Delays.
func (m *Monitor) lastingDelays(context.Context, report.Query) (out report.Result[Delay]) {
	m.mu.Lock()
	delays := m.delays // It is replaced, never changed.
	m.mu.Unlock()
	for _, d := range delays {
		if d.lasted() < report.SaturatedAfter {
			continue
		}
		if d.Kind == Memory {
			d.Usage = m.deps.Server.MemoryByTenant()
		}
		out.Rows = append(out.Rows, d)
	}
	return out
}
