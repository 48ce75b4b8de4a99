package replicaset

import (
	"runtime"
	"sync"

	"chancery.example/chancery.git/storaged/internal/logdir"
)

// perDir works lists off, a list for each log directory, with num.recovery.threads.per.data.dir goroutines for each.
func perDir[T any](s *Set, lists map[*logdir.Dir][]T, do func(T)) {
	threads := s.config.Load().Int("num.recovery.threads.per.data.dir")
	var done sync.WaitGroup
	for _, list := range lists {
		done.Go(func() { inParallel(threads, list, do) })
	}
	done.Wait()
}

// waitingForDisks is how many goroutines may wait for disks at a time.
func waitingForDisks() int { return 4 * runtime.GOMAXPROCS(0) }

// inParallel works a list off with some goroutines.
func inParallel[T any](workers int, list []T, do func(T)) {
	workers = min(len(list), workers)
	if workers <= 1 {
		for _, x := range list {
			do(x)
		}
		return
	}
	work := make(chan T)
	var done sync.WaitGroup
	for range workers {
		done.Go(func() {
			for x := range work {
				do(x)
			}
		})
	}
	for _, x := range list {
		work <- x
	}
	close(work)
	done.Wait()
}
