package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/storaged/internal/log"
)

// syncState is a leader's part in flush.messages. Its log is synced beside the loop, so followers copy and sync the same records
// meanwhile, and all that is appended during one sync shares the next. The loop owns it.
type syncState struct {
	running bool
	// waiting are the appends with acks=1 or 0, which wait for this replica's disk alone.
	waiting []waitingAck
}

// limitCommits holds back what must be synced before it is acknowledged, starts that sync, and releases the rest.
func (r *Replica) limitCommits(now time.Time) {
	if !r.usable() {
		return
	}
	limit := r.Log().CommitLimit()
	if out := r.machine.LimitCommits(now, limit); out.HighWatermarkMoved {
		r.apply(out)
	}
	r.sync.release(limit)
	if limit == log.NoCommitLimit || r.sync.running {
		return
	}
	r.sync.running = true
	if r.env.StartSync != nil {
		r.env.StartSync(r)
	} else {
		r.env.Workers.Go(r.Sync)
	}
}

// Sync makes the records durable and has the loop release what waited for that. It must not run in the loop.
func (r *Replica) Sync() {
	err := r.Log().Sync()
	r.post(event{do: func() {
		r.sync.running = false
		if err != nil && !errors.Is(err, log.ErrClosed) { // A move to another directory closes the old log.
			r.fail(fmt.Errorf("sync: %w", err))
		}
		r.limitCommits(r.env.now())
	}})
}

// settleWhenSynced answers an append that needs no follower, once flush.messages allows it.
func (r *Replica) settleWhenSynced(w waitingAck) {
	if !r.sync.running || w.offset <= r.Log().CommitLimit() {
		w.settle(w.result)
		return
	}
	r.sync.waiting = append(r.sync.waiting, w)
	w.op.replicating(w.index)
}

// syncBeforeFollowing reports whether the log is as durable as a follower's must be: its first fetch acknowledges all of it.
func (r *Replica) syncBeforeFollowing() bool {
	if err := r.Log().SyncIfDue(); err != nil {
		r.fail(fmt.Errorf("sync: %w", err))
	}
	return !r.failed
}

// end fails the appends that wait for a sync.
func (s *syncState) end(fail func(*storage.PartitionAppendResult)) {
	for _, w := range s.waiting {
		w.op.settle(w.index, fail)
	}
	s.waiting = nil
}

// release answers the appends that end at or before an offset.
func (s *syncState) release(limit int64) {
	durable := func(w waitingAck) bool { return w.offset <= limit }
	for _, w := range s.waiting {
		if durable(w) {
			w.settle(w.result)
		}
	}
	s.waiting = slices.DeleteFunc(s.waiting, durable)
}
