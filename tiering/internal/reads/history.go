package reads

import (
	"context"
	"maps"
	"sync"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// After an unclean election, the store may have two segments with different records at the same offsets. Which one a reader must get
// depends on the leader's history: the leader epochs of its log. This file caches each leader's description of its log, together with the
// lineage, the remote segments that belong to that history.

// histories is safe for concurrent use.
type histories struct {
	mu sync.Mutex
	// logs caches the leaders' logs as last seen by a pass or read.
	logs map[kafka.TopicIDPartition]*history
}

// history is a partition's remote part in a leader's history. It is immutable.
type history struct {
	log   remotestate.Log
	epoch int32
	// view is the view that line was built from.
	view *remotestate.View
	line remotestate.Lineage
}

// learn caches a leader's description of its log, unless a newer leader's is already cached.
func (r *histories) learn(p kafka.TopicIDPartition, log remotestate.Log, epoch int32) *history {
	h := &history{log: log, epoch: epoch}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.logs == nil {
		r.logs = map[kafka.TopicIDPartition]*history{}
	}
	if known := r.logs[p]; known == nil || known.epoch <= epoch {
		r.logs[p] = h
	}
	return h
}

// keep evicts all partitions except the given ones. A read may have cached one that this instance no longer owned.
func (r *histories) keep(ours map[kafka.TopicIDPartition]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.logs, func(p kafka.TopicIDPartition, _ *history) bool { return !ours[p] })
}

func (r *histories) known(p kafka.TopicIDPartition) *history {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.logs[p]
}

// of returns the history with the segments of a view.
func (r *histories) of(p kafka.TopicIDPartition, h *history, view *remotestate.View) *history {
	if h.view == view {
		return h
	}
	next := &history{log: h.log, epoch: h.epoch, view: view, line: remotestate.LineageOf(view.Segments, &h.log)}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.logs[p] == h {
		r.logs[p] = next
	}
	return next
}

// usable returns a partition's cached history, if it is from the leader of leaderEpoch or a later one, and fits accepts it; otherwise
// nil.
func (r *histories) usable(p kafka.TopicIDPartition, view *remotestate.View, leaderEpoch int32, fits func(*history) bool) *history {
	h := r.known(p)
	if h == nil || h.epoch < leaderEpoch {
		return nil
	}
	h = r.of(p, h, view)
	if !fits(h) {
		return nil
	}
	return h
}

// holds reports whether an offset is in the history's segments, in the epoch that the reader's leader has there. An epoch of -1 matches
// any.
func (h *history) holds(offset int64, epoch int32) bool {
	next, epochs, ok := h.line.Next(offset)
	if !ok || next != offset {
		return false
	}
	return epoch < 0 || epoch == remotestate.EpochAt(epochs, offset) || epoch == remotestate.EpochAt(h.log.Epochs, offset)
}

// serves is holds for the history that historyOfRead has returned. A follower of that history's own leader may have any of the past
// epochs at an offset without a record.
func (h *history) serves(req *tieringv1.ReadRequest) bool {
	if req.GetLeaderEpoch() == h.epoch && req.GetEpoch() <= remotestate.EpochAt(h.log.Epochs, h.log.End) {
		return h.holds(req.GetFetchOffset(), -1)
	}
	return h.holds(req.GetFetchOffset(), req.GetEpoch())
}

// reaches reports whether the history is recent enough to have every remote segment below an offset.
func (h *history) reaches(offset int64) bool {
	return max(h.log.LocalStart, h.line.RemoteEnd()) >= offset
}

// history finds the remote part of a partition, and asks the leader again where what is known does not fit.
func (s *Service) history(ctx context.Context, o metashards.Shard, p kafka.TopicIDPartition, leaderEpoch int32, fits func(*history) bool) (*history, error) {
	view, err := o.View(ctx, p)
	if err != nil {
		return nil, err
	}
	if view == nil {
		view = &remotestate.View{Partition: p}
	}
	if h := s.histories.usable(p, view, leaderEpoch, fits); h != nil {
		return h, nil
	}
	log, epoch, err := s.lookup(ctx, p)
	if err != nil {
		return nil, errcode.LeaderNotAvailable.Wrap(err)
	}
	return s.histories.of(p, s.histories.learn(p, log, epoch), view), nil
}

// historyOfRead returns the history of the leader that was asked: two leaders' histories may diverge after a common offset. It must
// also reach the local log, or abort markers in between would be missed.
func (s *Service) historyOfRead(ctx context.Context, o metashards.Shard, p kafka.TopicIDPartition, req *tieringv1.ReadRequest) (*history, error) {
	return s.history(ctx, o, p, req.GetLeaderEpoch(), func(h *history) bool {
		return h.holds(req.GetFetchOffset(), req.GetEpoch()) && h.reaches(req.GetLimitOffset())
	})
}

// lookup asks a leader for its log.
func (s *Service) lookup(ctx context.Context, p kafka.TopicIDPartition) (remotestate.Log, int32, error) {
	image := s.deps.View.Newest()
	node, err := s.deps.Replicas.LeaderOf(image, p)
	if err != nil {
		return remotestate.Log{}, -1, err
	}
	return keeper.Describe(ctx, node, image.Offset(), p)
}
