package listener

import (
	"context"
	"crypto/tls"
	"runtime"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
)

// When thousands of clients connect at once, Go's scheduler would run all their TLS handshakes side by side, and everything else in the
// process would wait behind them. So a handshake computes only while it holds one of a few slots. A step is such a stretch of computing:
// it begins when bytes from the client have arrived, and ends before the next read or write, so a slow client holds no slot.
//
// One address may use all slots while no other waits. A SASL message costs no more than an ordinary request, and takes no slot. So a
// login that waits for an OAuth provider holds up no other.

const (
	// In a busy process, a slot's holder waits for the scheduler far longer than it computes. So slotsPerProcessor is how many steps
	// run in each of the scheduler's rounds: enough to advance beside a hundred busy connections, and few enough to keep a round short.
	slotsPerProcessor = 24
	// maxMessageCost is more than a SASL message computes. One that takes longer has waited, for example for an OAuth provider's keys.
	maxMessageCost = 2 * time.Millisecond
)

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
	slots := slotsPerProcessor * runtime.GOMAXPROCS(0)
	return loginQueue{arrivals: ratelimit.NewSlots(slots, slots), steps: ratelimit.NewSemaphore(slots)}
}

// arrive waits for the turn of a new login's address. The turn lasts until release is called.
func (l *login) arrive() (release func(), _ error) {
	if l.begun {
		return func() {}, nil
	}
	release, err := l.server.logins.arrivals.Acquire(l.ctx, l.Address.String())
	if err != nil {
		return nil, err
	}
	l.begun = true
	if cpu := l.server.deps.LoginCPU; cpu != nil {
		cpu.Wait(l.ctx)
	}
	return release, nil
}

func (l *login) charge(worked time.Duration) {
	if cpu := l.server.deps.LoginCPU; cpu != nil {
		cpu.Charge(worked, 0)
	}
}

// beginStep waits until the handshake may compute.
func (l *login) beginStep() error {
	release, err := l.arrive()
	if err != nil {
		return err
	}
	defer release()
	if err := l.server.logins.steps.Acquire(l.ctx); err != nil {
		return err
	}
	runtime.Gosched() // A goroutine that was handed a slot would otherwise run before all others.
	l.stepBegan = time.Now()
	return nil
}

// endStep charges the current step and releases its slot. It does nothing if no step is running.
func (l *login) endStep() {
	if l.stepBegan.IsZero() {
		return
	}
	l.charge(time.Since(l.stepBegan))
	l.stepBegan = time.Time{}
	l.server.logins.steps.Release()
}

// afterHello is called when a whole ClientHello has arrived, and before the handshake's costly part.
func (l *login) afterHello(*tls.ClientHelloInfo) (*tls.Config, error) {
	l.handshaking = true
	return nil, l.beginStep()
}
