// Package stopwatch measures the stages of a call, for a gateway that builds a trace from the reply.
//
// It must never read a clock or allocate for a call that did not ask to be timed.
package stopwatch

import (
	"context"
	"sync"
	"time"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
)

// maxStages bounds a reply; the time of further stages goes to the last one.
const maxStages = 16

// Watch times one call. It is safe for concurrent use, and a nil Watch does nothing.
type Watch struct {
	mu     sync.Mutex
	last   time.Time
	stages []*commonv1.Stage
}

type contextKey struct{}

// StartIf starts a watch if the caller asked for one, and adds it to the context.
func StartIf(ctx context.Context, timed bool) (context.Context, *Watch) {
	if !timed {
		return ctx, nil
	}
	w := &Watch{last: time.Now()}
	return context.WithValue(ctx, contextKey{}, w), w
}

// From returns the watch of a call, or nil.
func From(ctx context.Context) *Watch {
	w, _ := ctx.Value(contextKey{}).(*Watch)
	return w
}

// Lap names the stage that has just ended.
func (w *Watch) Lap(stage string) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.stages) < maxStages-1 {
		w.record(stage)
	}
}

// Stop names the last stage and returns the timing of the instance's reply. Later laps do not change it.
func (w *Watch) Stop(stage string, instanceID int32) *commonv1.Timing {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.record(stage)
	timing := &commonv1.Timing{InstanceId: instanceID, Stages: w.stages}
	w.stages = nil
	return timing
}

func (w *Watch) record(stage string) {
	now := time.Now()
	w.stages = append(w.stages, &commonv1.Stage{Name: stage, DurationNs: int64(now.Sub(w.last))})
	w.last = now
}
