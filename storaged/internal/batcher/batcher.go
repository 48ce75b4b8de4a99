// Package batcher coalesces keyed work and delivers it in the background, one batch at a time.
//
// It owns the queue and the back-off after a failure. It must never decide what is retried: the deliver function does.
package batcher

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
)

var retryBackoff = backoff.Policy{Base: 50 * time.Millisecond, Max: time.Second}

// Batcher collects values by key. Values added during a delivery go out with the next one, and only the latest value of
// a key is delivered. It runs a goroutine only while it has work, and is safe for concurrent use.
type Batcher[K comparable, V any] struct {
	ctx     context.Context
	cancel  context.CancelFunc
	done    sync.WaitGroup
	deliver func(context.Context, map[K]V) error

	mu      sync.Mutex
	pending map[K]V
	active  bool
}

// New returns an empty batcher. When deliver fails, the next batch waits for a back-off.
func New[K comparable, V any](deliver func(context.Context, map[K]V) error) *Batcher[K, V] {
	ctx, cancel := context.WithCancel(context.Background())
	return &Batcher[K, V]{ctx: ctx, cancel: cancel, deliver: deliver, pending: map[K]V{}}
}

// Add queues a value, replacing an undelivered one with the same key.
func (b *Batcher[K, V]) Add(k K, v V) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pending[k] = v
	if b.active || b.ctx.Err() != nil {
		return
	}
	b.active = true
	b.done.Go(b.run)
}

// Retry queues a value again unless a newer one is waiting. Only the deliver function may call it.
func (b *Batcher[K, V]) Retry(k K, v V) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, newer := b.pending[k]; !newer {
		b.pending[k] = v
	}
}

func (b *Batcher[K, V]) run() {
	for failures := 0; ; {
		batch := b.take()
		if batch == nil {
			return
		}
		if b.deliver(b.ctx, batch) == nil {
			failures = 0
			continue
		}
		failures++
		_ = lifecycle.Sleep(b.ctx, backoff.Jitter(retryBackoff.Delay(failures))) // take checks the context.
	}
}

// take returns the next batch, or nil if the goroutine must exit.
func (b *Batcher[K, V]) take() map[K]V {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := b.pending
	if len(out) == 0 || b.ctx.Err() != nil {
		b.active = false
		return nil
	}
	b.pending = map[K]V{}
	return out
}

// Close cancels the running delivery, waits for it, and drops the rest.
func (b *Batcher[K, V]) Close() {
	b.mu.Lock()
	b.cancel()
	b.mu.Unlock()
	b.done.Wait()
}
