package app

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
)

const (
	// problemInterval is how often a process looks for a problem to log. A normal start is over by then.
	problemInterval = 2 * time.Second
	// reminderInterval is how often it repeats an unchanged one.
	reminderInterval = time.Minute
)

// background runs tasks until stop is called, which waits for them.
func background(ctx context.Context, tasks ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// warning returns the problems that leave the process ready.
func (p *parts) warning() error {
	var errs []error
	for _, warning := range p.warnings {
		errs = append(errs, warning())
	}
	if err := p.unreachable.Load(); err != nil {
		errs = append(errs, *err)
	}
	return errors.Join(errs...)
}

// logProblems logs what /readyz says whenever that changes.
func (p *parts) logProblems(ctx context.Context) {
	var logged string
	var loggedAt time.Time
	for lifecycle.Tick(ctx, problemInterval) == nil {
		message := "not ready"
		err := p.ready()
		if err == nil {
			message = "ready, with a warning"
			err = p.warning()
		}
		switch {
		case err == nil && logged != "":
			p.logger.Info("resolved", "problem", logged)
			logged = ""
		case err != nil && (err.Error() != logged || time.Since(loggedAt) > reminderInterval):
			logged = err.Error()
			loggedAt = time.Now()
			p.logger.Warn(message, "reason", strings.ReplaceAll(logged, "\n", "; "))
		}
	}
}

// readyzReplicas is the probe for rolling restarts: the process is ready and its replicas, if it has any, are in sync.
func (p *parts) readyzReplicas(w http.ResponseWriter, _ *http.Request) {
	err := p.ready()
	if err == nil && p.storage != nil {
		err = p.storage.InSync()
	}
	if err != nil {
		http.Error(w, errors.Join(err, p.warning()).Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}
