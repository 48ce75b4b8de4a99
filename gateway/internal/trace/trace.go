// Package trace builds OpenTelemetry traces of slow requests and of a sample of the others.
//
// Whether a request is slow is known only at its end. So other services return the durations of their stages in their replies, a
// Trace notes them, and spans are built afterwards for the few requests that are kept. The package must never allocate or read a
// clock while tracing is off: Tracer and Trace are then nil.
package trace

import (
	"sync"
	"time"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/storage"
)

// maxCalls bounds the trace of a request that fans out widely or is retried for long.
const maxCalls = 64

// Service is the receiver of a call.
type Service string

// The services that a gateway calls.
const (
	Storage     Service = "storaged"
	Controller  Service = "controllerd"
	Coordinator Service = "coordinatord"
	Tiering     Service = "tiering"
)

// Call is a finished call to another service.
type Call struct {
	Service Service
	// Node is set for Storage; other services name their instance in Timing.
	Node int32
	// Topic and Partition are set if the call is about one partition, or was held up by one.
	Partition int32
	Topic     string
	Err       error
	// Timing or Append is what the receiver measured. Neither is set after a lost call.
	Timing *commonv1.Timing
	Append storage.AppendTimes

	began time.Time
	took  time.Duration
}

// Trace notes the calls of one request. It is safe for concurrent use.
type Trace struct {
	now func() time.Time

	mu    sync.Mutex
	calls []Call
	// first backs calls, since most requests make one.
	first   [1]Call
	omitted int
	wait    time.Duration
}

// Now returns the start time of a call.
func (t *Trace) Now() time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.now()
}

// Add notes a call that has just returned.
func (t *Trace) Add(began time.Time, c Call) {
	if t == nil {
		return
	}
	c.began = began
	c.took = t.now().Sub(began)
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.calls) == maxCalls {
		// Keep the call that finishes last: the request waited for it.
		t.calls = t.calls[:maxCalls-1]
		t.omitted++
	}
	t.calls = append(t.calls, c)
}

// ExpectWait sets how long the request may wait by design, as a long poll does. Only time beyond that makes it slow.
func (t *Trace) ExpectWait(d time.Duration) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.wait = max(d, 0)
}
