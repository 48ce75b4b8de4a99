package procs

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/lib/lifecycle"
)

// Whenever one goroutine hands work to another, Go wakes a thread in case the two can run in parallel. Without a free core they
// cannot, and the wake-ups and the spinning cost up to a quarter of a broker's CPU time. So a process that has less than one core
// within reach runs on a single thread. Its reach is what it uses plus what the machine has idle.
const (
	checkInterval = 250 * time.Millisecond
	// minUsedCores is the least load at which there is something to save.
	minUsedCores = 0.1
	// The gap between the two reaches keeps noise from causing changes, each of which stops the world.
	enterBelowCores, leaveFromCores = 0.9, 1.0
	// maxSingleChecks limits a stretch on one thread to ten seconds. The kernel divides a full machine among threads, so only a
	// try shows whether more of them would get more than a core.
	maxSingleChecks = 40
)

// Adapt runs the process on one thread while it cannot get more than a core, until ctx is done. It does nothing if the environment
// sets GOMAXPROCS, or where the machine's idle time is unknown. Only main may call it.
func Adapt(ctx context.Context) {
	if fixed() > 0 {
		return
	}
	var p policy
	before := readClocks()
	for lifecycle.Sleep(ctx, checkInterval) == nil {
		now, was := readClocks(), p.single()
		if p.observe(before, now); p.single() != was {
			setSingle(p.single())
		}
		before = now
	}
}

// policy decides when to run on one thread.
type policy struct {
	// checksLeft is how much longer that may last.
	checksLeft int
}

func (p *policy) single() bool { return p.checksLeft > 0 }

func (p *policy) observe(before, now clocks) {
	elapsed := now.at.Sub(before.at).Seconds()
	usedCores := (now.used - before.used).Seconds() / elapsed
	reachCores := usedCores + (now.idle-before.idle).Seconds()/elapsed
	switch {
	case before.idle == 0, now.idle == 0, reachCores >= leaveFromCores:
		p.checksLeft = 0
	case p.single():
		p.checksLeft--
	case usedCores >= minUsedCores && reachCores < enterBelowCores:
		p.checksLeft = maxSingleChecks
	}
}
