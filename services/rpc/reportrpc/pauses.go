package reportrpc

import (
	"context"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file makes report.Pauses. A process that is slow but alive still sends its heartbeats, and the time of its answers also depends
// on distance and on those that it asks in turn. So each process measures by itself how late a short timer fires.

const (
	pauseStep = 5 * time.Millisecond
	// shortestPause is more than a scheduler takes to wake a process on a busy host.
	shortestPause = 20 * time.Millisecond
	// watchTime is how long a process goes on watching after a question. It costs nothing at other times.
	watchTime = 3 * time.Second
	// pausesTimeout is short, because a process that hangs holds up the other reports of a diagnosis too.
	pausesTimeout = Timeout / 2
)

// PauseWatch measures the pauses of this process. The zero value is ready to use, and it is safe for concurrent use.
type PauseWatch struct {
	mu sync.Mutex
	// timer is nil while the process does not watch.
	timer           *time.Timer
	last, until     time.Time
	watched, paused time.Duration
}

// Read returns the totals so far, and has the process watch itself for watchTime. It never waits.
func (w *PauseWatch) Read() report.Paused {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if w.timer == nil {
		w.last = now
		w.timer = time.AfterFunc(pauseStep, w.step)
	}
	w.until = now.Add(watchTime)
	w.note(now) // After a pause, the question may be served before the timer.
	return report.Paused{WatchedSeconds: w.watched.Seconds(), PausedSeconds: w.paused.Seconds()}
}

func (w *PauseWatch) step() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.note(time.Now())
	if w.last.Before(w.until) {
		w.timer.Reset(pauseStep)
	} else {
		w.timer = nil
	}
}

// note needs w.mu.
func (w *PauseWatch) note(now time.Time) {
	passed := now.Sub(w.last)
	w.last = now
	w.watched += passed
	if late := passed - pauseStep; late >= shortestPause {
		w.paused += late
	}
}

// GatherPauses asks all processes at once.
func GatherPauses(ctx context.Context, g *Gatherer) []report.Paused {
	ctx, cancel := context.WithTimeout(ctx, pausesTimeout)
	defer cancel()
	roles := []mtls.Role{mtls.Gateway, mtls.Storage, mtls.Coordinator, mtls.Tiering, mtls.Mirroring}
	byRole := make([][]report.Paused, len(roles))
	var wg sync.WaitGroup
	for i, role := range roles {
		wg.Go(func() {
			instances, parts := gatherParts(ctx, g, role, report.Pauses, report.Query{})
			for j, part := range parts {
				for _, row := range part.Rows {
					row.Process = instances[j].String()
					byRole[i] = append(byRole[i], row)
				}
			}
		})
	}
	ofController, _ := AskController(ctx, g, report.Pauses, report.Query{}) // Other reports say why it does not answer.
	wg.Wait()
	return append(slices.Concat(byRole...), ofController.Rows...)
}
