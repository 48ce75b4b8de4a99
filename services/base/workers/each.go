package workers

import (
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// Each calls task with each number below n, at most limit at a time, and returns when all have. If a task panics, no more are
// started, and the panic continues on the caller's goroutine, which decides what it costs.
func Each(n, limit int, task func(i int)) {
	if n == 1 {
		task(0)
		return
	}
	var next atomic.Int64
	var fault atomic.Pointer[string]
	var wg sync.WaitGroup
	for range min(n, limit) {
		wg.Go(func() {
			defer func() {
				if p := recover(); p != nil {
					fault.CompareAndSwap(nil, new(fmt.Sprintf("%v\n%s", p, debug.Stack())))
				}
			}()
			for i := int(next.Add(1)) - 1; i < n && fault.Load() == nil; i = int(next.Add(1)) - 1 {
				task(i)
			}
		})
	}
	wg.Wait()
	if p := fault.Load(); p != nil {
		panic(*p) //nolint:forbidigo // a task has panicked, and only the caller can recover
	}
}
