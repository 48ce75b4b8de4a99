package etcdlog

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"chancery.example/chancery.git/services/base/lifecycle"
)

// compactEvery drops the history that heartbeats and truncation leave behind. Compaction affects every user of an etcd, so one
// interval of history is kept for the others' watches.
func (e *External) compactEvery(ctx context.Context, interval time.Duration) {
	var previous int64
	for lifecycle.Sleep(ctx, interval) == nil {
		e.mu.Lock()
		active := e.own != nil
		revision := e.revision
		e.mu.Unlock()
		if active && previous > 0 {
			if _, err := e.client.Compact(ctx, previous); err != nil && !errors.Is(err, rpctypes.ErrCompacted) && ctx.Err() == nil {
				e.logger.Warn("cannot compact etcd; if it compacts itself, set controller.etcd.compaction.interval.ms=0", "error", err)
			}
		}
		previous = revision
	}
}

// makeRoom cures a full etcd, which refuses everybody's writes until then.
func (e *External) makeRoom(ctx context.Context) error {
	e.logger.Warn("etcd is full; compacting and defragmenting it")
	if err := e.store.makeRoom(ctx); err != nil {
		return err
	}
	for _, endpoint := range e.client.Endpoints() {
		attempt, cancel := context.WithTimeout(ctx, time.Minute)
		if _, err := e.client.Defragment(attempt, endpoint); err != nil {
			e.logger.Warn("cannot defragment etcd", "endpoint", endpoint, "error", err)
		}
		cancel()
	}
	return e.disarmNoSpace(ctx)
}
