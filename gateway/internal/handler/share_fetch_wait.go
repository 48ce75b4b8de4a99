package handler

import (
	"context"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/storage"
)

// A ShareFetch from several nodes waits with fetches that acquire nothing, so that no lock runs down meanwhile.

// minBytes is how much the fetch waits for. It could never reach more than its limit.
func (f *shareFetching) minBytes() int { return min(int(f.q.MinBytes), f.maxBytes) }

// waitUntil returns how much longer the fetch may wait.
func (f *shareFetching) waitUntil(deadline time.Time) time.Duration {
	wait := deadline.Sub(f.h.Now())
	if f.moved || f.failed || wait < time.Millisecond {
		return 0
	}
	return wait
}

// awaitMinBytes waits until the nodes together have the fetch's minimum. They cannot have gained the missing bytes unless one of them
// has gained an equal part of those. So each round waits for that, and then counts again.
func (f *shareFetching) awaitMinBytes(ctx context.Context, deadline time.Time) {
	nodes := len(f.nodes)
	for f.minBytes() > 1 && f.waitUntil(deadline) > 0 && ctx.Err() == nil {
		available := f.awaitAny(ctx, slices.Repeat([]int{f.minBytes()}, nodes), 0)
		missing := f.minBytes()
		for _, bytes := range available {
			missing -= bytes
		}
		if missing <= 0 || f.failed {
			return
		}
		targets := make([]int, nodes)
		for i, bytes := range available {
			targets[i] = max(2, bytes+(missing+nodes-1)/nodes) // For a minimum of 1, a node counts nothing.
		}
		reached := false
		for i, bytes := range f.awaitAny(ctx, targets, f.waitUntil(deadline)) {
			reached = reached || bytes >= targets[i]
		}
		if !reached {
			return // The time is up, or a node has failed.
		}
	}
}

// awaitAny waits until one of the nodes has its minimum or an error, and returns how many bytes each has. Without a wait, it lets
// all nodes answer.
func (f *shareFetching) awaitAny(ctx context.Context, minBytes []int, wait time.Duration) []int {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make([]*storage.FetchResult, len(f.nodes))
	workers.Each(len(f.nodes), len(f.nodes), func(i int) {
		results[i] = f.ask(ctx, f.nodes[i], 0, minBytes[i], wait)
		if wait > 0 {
			cancel()
		}
	})
	available := make([]int, len(f.nodes))
	for i, res := range results {
		f.take(f.nodes[i], res)
		if res == nil {
			continue
		}
		for k := range res.Partitions {
			available[i] += int(res.Partitions[k].AvailableBytes)
		}
	}
	return available
}
