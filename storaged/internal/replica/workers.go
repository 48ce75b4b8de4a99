package replica

import "sync/atomic"

// Workers runs each function on its own goroutine and reuses idle goroutines, because growing a new stack costs more than a
// small task. A nil *Workers reuses none.
type Workers struct {
	keep   int32
	idle   atomic.Int32
	next   chan func()
	closed chan struct{}
}

// NewWorkers returns a pool that keeps up to keep idle goroutines until Close.
func NewWorkers(keep int) *Workers {
	return &Workers{keep: int32(keep), next: make(chan func()), closed: make(chan struct{})}
}

// Go runs f on another goroutine without blocking.
func (w *Workers) Go(f func()) {
	if w == nil {
		go f()
		return
	}
	select {
	case w.next <- f:
	default:
		go w.work(f)
	}
}

func (w *Workers) work(f func()) {
	for {
		f()
		if w.idle.Add(1) > w.keep {
			w.idle.Add(-1)
			return
		}
		select {
		case f = <-w.next:
			w.idle.Add(-1)
		case <-w.closed:
			return
		}
	}
}

// Close stops the idle goroutines; busy ones exit when done. Go may still be called.
func (w *Workers) Close() { close(w.closed) }
