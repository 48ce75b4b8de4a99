package tieringclient

import (
	"context"
	"slices"
	"sync"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/storagerpc"
)

const (
	// A limiter starts with initialReads places, and never has fewer than minReads, so that the path stays busy between two reads.
	initialReads = 4
	minReads     = 2
	// targetReadTime is how long a read should take. The limit grows after a faster one and shrinks after a slower one.
	targetReadTime = time.Second
)

// ReadLimiter limits how many reads of one consumer run at a time, to about what the path from the store carries in a second. Reads
// that share a slow path all finish late, so without a limit a consumer of many partitions would get nothing for minutes.
//
// The zero value is ready to use. It is safe for concurrent use.
type ReadLimiter struct {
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

// Read waits for a free place, and then reads.
func (l *ReadLimiter) Read(ctx context.Context, from Reader, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	if err := l.enter(ctx); err != nil {
		return nil, errcode.RequestTimedOut.Wrap(err)
	}
	began := time.Now()
	got, err := from.Read(ctx, req)
	if err != nil {
		l.leave(0, 0)
		return nil, err
	}
	l.leave(got.Records.Len(), time.Since(began))
	return got, nil
}

func (l *ReadLimiter) enter(ctx context.Context) error {
	start := make(chan struct{})
	l.mu.Lock()
	if l.limit == 0 {
		l.limit = initialReads
		l.stallTimeout = targetReadTime
	}
	l.queue = append(l.queue, start)
	l.admitLocked()
	l.mu.Unlock()
	select {
	case <-start:
		return nil
	case <-ctx.Done():
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.queue, start); i >= 0 {
		l.queue = slices.Delete(l.queue, i, i+1)
	} else {
		l.running--
	}
	l.admitLocked()
	return ctx.Err()
}

func (l *ReadLimiter) leave(bytes int, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running--
	switch {
	case bytes == 0: // It says nothing about the path.
	case took > targetReadTime:
		l.limit = max(minReads, min(l.limit-1, l.running+1))
	case len(l.queue) > 0:
		l.limit++
	}
	if bytes > 0 {
		l.stallTimeout = max(targetReadTime, 2*took)
		l.stopStallLocked()
	}
	l.admitLocked()
}

func (l *ReadLimiter) admitLocked() {
	for ; len(l.queue) > 0 && l.running < l.limit; l.running++ {
		close(l.queue[0])
		l.queue = l.queue[1:]
	}
	switch {
	case len(l.queue) == 0:
		l.stopStallLocked()
	case l.stall == nil:
		l.stall = time.AfterFunc(l.stallTimeout, l.stalled)
	}
}

func (l *ReadLimiter) stopStallLocked() {
	if l.stall != nil {
		l.stall.Stop()
		l.stall = nil
	}
}

// stalled lets one more read in, because those that run may be stuck rather than slow. It takes the newest, which is the least
// likely to be of the same topic. The timeout doubles, so that a path that is merely slow gets few extra reads.
func (l *ReadLimiter) stalled() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopStallLocked()
	if last := len(l.queue) - 1; last >= 0 {
		l.queue[0], l.queue[last] = l.queue[last], l.queue[0]
		l.limit = l.running + 1
		l.stallTimeout = 2 * l.stallTimeout
	}
	l.admitLocked()
}
