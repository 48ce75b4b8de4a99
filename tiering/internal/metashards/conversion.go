package metashards

import (
	"context"
	"maps"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/statemachine/shards"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Index objects and the trimming of shards' logs wait until the controller has converted the cluster.

// settleIntervals pass between a rewrite and its trim. Logs are not synced, so a power failure must not keep the trim and lose the
// rewrite.
const settleIntervals = 2

// Trim is how far a shard's log has been trimmed, and how far it may be from a time on.
type Trim struct {
	Done, Next int64
	At         time.Time
}

// TendLogs rewrites and trims the shards' logs when most of their records are obsolete.
func (s *Set) TendLogs(ctx context.Context) {
	trims := map[Shard]*Trim{}
	for lifecycle.Tick(ctx, s.deps.Settings.Interval) == nil {
		if !clustersettings.IsConverted(s.deps.View.Newest()) {
			continue
		}
		maps.DeleteFunc(trims, func(o Shard, _ *Trim) bool { return o.Context().Err() != nil })
		for _, o := range s.Serving() {
			if trims[o] == nil {
				trims[o] = &Trim{}
			}
			if err := s.TendLog(o.Context(), o, trims[o]); err != nil && o.Context().Err() == nil {
				s.deps.Logger.Info("cannot trim a shard of remote log metadata now", "shard", o.Number, "error", err)
			}
		}
	}
}

// TendLog takes the steps that are due for one shard.
func (s *Set) TendLog(ctx context.Context, o Shard, t *Trim) error {
	if t.Next > t.Done && !time.Now().Before(t.At) {
		offset, err := ask[int64](ctx, o, remotestate.Trim{})
		if err != nil {
			return err
		}
		t.Next = min(t.Next, offset)
		if t.Next > t.Done { // A shard that has loaded again vouches for no earlier rewrite.
			spec := shards.Spec{Number: o.Number, Epoch: o.Epoch, TopicID: o.TopicID, Image: s.deps.View.Newest()}
			if err := s.logOf(spec).Prune(ctx, t.Next); err != nil {
				return err
			}
			t.Done = t.Next
		}
	}
	for {
		progress, err := ask[remotestate.Progress](ctx, o, remotestate.Rewrite{})
		if err != nil {
			return err
		}
		if t.Next <= t.Done && progress.TrimOffset > t.Done {
			t.Next = progress.TrimOffset
			t.At = time.Now().Add(saturate.Millis(saturate.Mul(settleIntervals, s.deps.Settings.Interval.Milliseconds())))
		}
		if !progress.More {
			return nil
		}
	}
}
