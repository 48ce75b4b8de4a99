package workers

import (
	"context"
	"iter"
	"runtime"

	"golang.org/x/sync/semaphore"
)

// maxBytesAhead bounds the batches that InOrder has begun and its loop has not finished. A larger batch is the only one.
const maxBytesAhead = 4 << 20

// InOrder calls work for several batches at a time, and yields each as soon as it and all before it are done. The source gives each
// batch with its size in bytes.
//
// The source runs on a goroutine of its own, so that it can wait for input without holding back what is done. For the same reason, a
// loop that ends early waits neither for the source nor for the work that has begun. A loop that ends by itself has seen both return.
func InOrder[T any](source iter.Seq2[T, int], work func(T)) iter.Seq[T] {
	type task struct {
		batch T
		bytes int64
		done  chan struct{}
	}
	return func(yield func(T) bool) {
		ctx, stop := context.WithCancel(context.Background())
		defer stop()
		room := semaphore.NewWeighted(maxBytesAhead)
		tasks := make(chan task, 2*runtime.GOMAXPROCS(0))
		go func() {
			defer close(tasks)
			for batch, bytes := range source {
				t := task{batch, int64(min(bytes, maxBytesAhead)), make(chan struct{})}
				if err := room.Acquire(ctx, t.bytes); err != nil {
					return
				}
				select {
				case tasks <- t:
				case <-ctx.Done():
					return
				}
				go func() {
					defer close(t.done)
					work(batch)
				}()
			}
		}()
		for t := range tasks {
			<-t.done
			if !yield(t.batch) {
				return
			}
			room.Release(t.bytes)
		}
	}
}
