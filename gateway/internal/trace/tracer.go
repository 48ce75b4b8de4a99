package trace

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// Reason is why a trace is kept.
type Reason string

// The reasons.
const (
	Slow    Reason = "slow"
	Sampled Reason = "sampled"
)

// Tracer chooses the requests whose traces are exported. It is safe for concurrent use.
type Tracer struct {
	gatewayID int32
	threshold time.Duration
	ratio     float64
	perSecond int
	now       func() time.Time
	export    func([]byte)
	skipped   atomic.Int64

	mu sync.Mutex
	// kept counts the traces of one second. Each reason has its own limit, so that neither crowds out the other.
	second int64
	kept   map[Reason]int
}

// New returns a tracer that passes encoded TracesData to export.
func New(node *configdef.Node, gatewayID int32, now func() time.Time, export func([]byte)) *Tracer {
	return &Tracer{
		gatewayID: gatewayID, now: now, export: export, kept: map[Reason]int{},
		threshold: configdef.TraceSlowRequestMs.Duration(node), ratio: configdef.TraceSampleRatio.Of(node), perSecond: configdef.TraceMaxPerSecond.Of(node),
	}
}

// Begin returns the trace of a new request; nil if the tracer is.
func (tr *Tracer) Begin() *Trace {
	if tr == nil {
		return nil
	}
	t := &Trace{now: tr.now}
	t.calls = t.first[:0]
	return t
}

// Choose decides whether to keep the trace of a request. Its time in the queue does not count, because it may have been behind a
// long poll; if it was behind a slow request, that one is traced.
func (tr *Tracer) Choose(t *Trace, begun, written time.Time) (_ Reason, keep bool) {
	t.mu.Lock()
	excess := written.Sub(begun) - t.wait
	t.mu.Unlock()
	switch {
	case tr.threshold >= 0 && excess >= tr.threshold:
		return Slow, tr.admit(Slow, written)
	case rand.Float64() < tr.ratio:
		return Sampled, tr.admit(Sampled, written)
	}
	return "", false
}

func (tr *Tracer) admit(reason Reason, now time.Time) bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	// A request of the previous second may get here late; a larger step back is the clock's.
	if second := now.Unix(); second > tr.second || second < tr.second-1 {
		tr.second = second
		clear(tr.kept)
	}
	if tr.kept[reason] >= tr.perSecond {
		tr.skipped.Add(1)
		return false
	}
	tr.kept[reason]++
	return true
}

// Collect reports the tracer's metrics.
func (tr *Tracer) Collect(to *telemetry.Scrape) {
	to.Counter("chancery_gateway_traces_skipped_total", "Traces not exported because of trace.max.per.second.", tr.skipped.Load())
}
