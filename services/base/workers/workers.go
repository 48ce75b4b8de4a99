// Package workers runs short tasks on reused goroutines, because growing a new goroutine's stack costs more than such a task.
// Each fans a request's work out, with a bound. The package must never know what a task does.
package workers

import "sync"

// Runner runs each task on a goroutine of its own, and never queues one. A nil *Runner reuses none.
type Runner struct {
	mu   sync.Mutex
	keep int
	// idle holds the inboxes of the waiting goroutines. The last one is used first, because its stack is still in the cache.
	idle []chan func()
}

// New returns a pool that keeps up to keep idle goroutines until Close.
func New(keep int) *Runner { return &Runner{keep: keep} }

// Go runs a task without blocking.
func (p *Runner) Go(task func()) {
	if p == nil {
		go task()
		return
	}
	p.mu.Lock()
	last := len(p.idle) - 1
	if last < 0 {
		p.mu.Unlock()
		go p.work(task)
		return
	}
	inbox := p.idle[last]
	p.idle = p.idle[:last]
	p.mu.Unlock()
	inbox <- task
}

func (p *Runner) work(task func()) {
	for inbox := make(chan func(), 1); task != nil; task = <-inbox {
		task()
		if !p.rest(inbox) {
			return
		}
	}
}

// rest lists a goroutine as idle, unless there are enough.
func (p *Runner) rest(inbox chan func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) >= p.keep {
		return false
	}
	p.idle = append(p.idle, inbox)
	return true
}

// Close stops the idle goroutines; busy ones exit when done. Go may still be called.
func (p *Runner) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, inbox := range p.idle {
		close(inbox)
	}
	p.keep = 0
	p.idle = nil
}
