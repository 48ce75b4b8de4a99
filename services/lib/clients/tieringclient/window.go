package tieringclient

import (
	"context"
	"slices"
	"sync"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/storagerpc"
)

const (
	// A window starts with initialReads places, and never has fewer than minReads, so that the path stays busy between two reads.
	initialReads = 4
	minReads     = 2
	// targetReadTime is how long a read should take. The window grows after a faster one and shrinks after a slower one.
	targetReadTime = time.Second
)

// Window limits how many reads of one consumer run at a time, to about what the path from the store carries in a second. Reads
// that share a slow path all finish late, so without a limit a consumer of many partitions would get nothing for minutes.
//
// The zero value is ready to use. It is safe for concurrent use.
type Window struct {
	mu      sync.Mutex
	limit   int
	running int
	// queue holds the waiting reads, oldest first; closing a channel starts its read.
	queue []chan struct{}
	// stall fires when no read has ended for stallTimeout while others wait.
	stall        *time.Timer
	stallTimeout time.Duration
}

// Reader reads the remote tier; *Client implements it.
type Reader interface {
	Read(ctx context.Context, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error)
}

// Read waits for room in the window, and then reads.
func (w *Window) Read(ctx context.Context, from Reader, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	if err := w.enter(ctx); err != nil {
		return nil, errcode.RequestTimedOut.Wrap(err)
	}
	began := time.Now()
	got, err := from.Read(ctx, req)
	if err != nil {
		w.leave(0, 0)
		return nil, err
	}
	w.leave(got.Records.Len(), time.Since(began))
	return got, nil
}

func (w *Window) enter(ctx context.Context) error {
	start := make(chan struct{})
	w.mu.Lock()
	if w.limit == 0 {
		w.limit, w.stallTimeout = initialReads, targetReadTime
	}
	w.queue = append(w.queue, start)
	w.admitLocked()
	w.mu.Unlock()
	select {
	case <-start:
		return nil
	case <-ctx.Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if i := slices.Index(w.queue, start); i >= 0 {
		w.queue = slices.Delete(w.queue, i, i+1)
	} else {
		w.running--
	}
	w.admitLocked()
	return ctx.Err()
}

func (w *Window) leave(bytes int, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running--
	switch {
	case bytes == 0: // It says nothing about the path.
	case took > targetReadTime:
		w.limit = max(minReads, min(w.limit-1, w.running+1))
	case len(w.queue) > 0:
		w.limit++
	}
	if bytes > 0 {
		w.stallTimeout = max(targetReadTime, 2*took)
		w.stopStallLocked()
	}
	w.admitLocked()
}

func (w *Window) admitLocked() {
	for ; len(w.queue) > 0 && w.running < w.limit; w.running++ {
		close(w.queue[0])
		w.queue = w.queue[1:]
	}
	switch {
	case len(w.queue) == 0:
		w.stopStallLocked()
	case w.stall == nil:
		w.stall = time.AfterFunc(w.stallTimeout, w.stalled)
	}
}

func (w *Window) stopStallLocked() {
	if w.stall != nil {
		w.stall.Stop()
		w.stall = nil
	}
}

// stalled lets one more read in, because those that run may be stuck rather than slow. It takes the newest, which is the least
// likely to be of the same topic. The timeout doubles, so that a path that is merely slow gets few extra reads.
func (w *Window) stalled() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopStallLocked()
	if last := len(w.queue) - 1; last >= 0 {
		w.queue[0], w.queue[last] = w.queue[last], w.queue[0]
		w.limit, w.stallTimeout = w.running+1, 2*w.stallTimeout
	}
	w.admitLocked()
}
