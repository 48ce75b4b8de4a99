package replicaset

import (
	"runtime"
	"sync"

	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/storaged/internal/logdir"
)

// perDir processes one list per log directory, each with num.recovery.threads.per.data.dir goroutines.
func perDir[T any](s *Set, lists map[*logdir.Dir][]T, do func(T)) {
	threads := configdef.NumRecoveryThreadsPerDataDir.Of(s.config.Load())
	var done sync.WaitGroup
	for _, list := range lists {
		done.Go(func() { inParallel(threads, list, do) })
	}
	done.Wait()
}

// ioParallelism is how many goroutines may wait for disks at a time.
func ioParallelism() int { return 4 * runtime.GOMAXPROCS(0) }

// inParallel processes a list with up to limit goroutines.
func inParallel[T any](limit int, list []T, do func(T)) {
	workers.Each(len(list), max(1, limit), func(i int) { do(list[i]) })
}
