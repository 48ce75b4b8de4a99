package listener

import (
	"context"
	"crypto/tls"
	"runtime"
	"time"

	"chancery.example/chancery.git/services/lib/ratelimit"
)

// Go's scheduler would run thousands of handshakes beside each other, and everything else in the process behind them. So a login
// computes only while it holds one of a few slots. It never holds one while it waits for its client.

// LoginCPU lets a service count and limit the CPU that logins use.
type LoginCPU interface {
	// Wait returns when the next login may begin.
	Wait(ctx context.Context)
	Charge(worked time.Duration, bytes int64)
}

type loginQueue struct {
	// arrivals serves the addresses in turn. Only a login's first step passes it, so logins that have begun finish before the others
	// begin. Otherwise all would advance together, and all would time out.
	arrivals *ratelimit.Slots
	steps    *ratelimit.Semaphore
}

func newLoginQueue() loginQueue {
	slots := runtime.GOMAXPROCS(0)
	return loginQueue{arrivals: ratelimit.NewSlots(slots, slots), steps: ratelimit.NewSemaphore(slots)}
}

// beginStep waits until the login may compute.
func (l *login) beginStep() error {
	queue := l.server.logins
	if !l.begun {
		release, err := queue.arrivals.Acquire(l.ctx, l.Address.String())
		if err != nil {
			return err
		}
		defer release()
		l.begun = true
		if cpu := l.server.deps.LoginCPU; cpu != nil {
			cpu.Wait(l.ctx)
		}
	}
	if err := queue.steps.Acquire(l.ctx); err != nil {
		return err
	}
	runtime.Gosched() // A goroutine that was handed a slot would otherwise run before all others.
	l.stepBegan = time.Now()
	return nil
}

// endStep does nothing between two steps.
func (l *login) endStep() {
	if l.stepBegan.IsZero() {
		return
	}
	if cpu := l.server.deps.LoginCPU; cpu != nil {
		cpu.Charge(time.Since(l.stepBegan), 0)
	}
	l.stepBegan = time.Time{}
	l.server.logins.steps.Release()
}

// afterHello is called when a whole ClientHello has arrived, and before the handshake's costly part.
func (l *login) afterHello(*tls.ClientHelloInfo) (*tls.Config, error) {
	l.handshaking = true
	return nil, l.beginStep()
}
