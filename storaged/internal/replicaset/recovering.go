package replicaset

import (
	"context"
	"slices"
	"sync"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// This file asks tiering for the leaders that were elected out of sync, and decides how long they wait.

const (
	// recoveryPause is the time between two questions of a leader.
	recoveryPause = time.Second
	// storeAnswerTimeout bounds a question once it is known to need the store, which may have to confirm a whole local log.
	storeAnswerTimeout = 30 * time.Second
)

// recoveries has the replicas that wait to lead. Each has a goroutine, so that none waits behind one whose store or shard hangs.
type recoveries struct {
	asking sync.WaitGroup

	// Replicas' loops take mu, so its holder must not wait for one.
	mu      sync.Mutex
	waiting map[*replica.Replica]recoveryWait
	closed  bool
}

// recoveryWait is what one replica waits for.
type recoveryWait struct {
	since time.Time
	// awaited are the listed offsets that it cannot go on behind yet; zero until tiering has answered.
	awaited report.OffsetRange
	reason  string
	// offered is set once the log has named the entry of log.accepted.losses that ends the wait.
	offered bool
}

func (c *recoveries) init() { c.waiting = map[*replica.Replica]recoveryWait{} }

func (c *recoveries) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.asking.Wait()
}

// startRecovery is replica.Env.Recover. It starts the replica's goroutine, unless that is running.
func (s *Set) startRecovery(r *replica.Replica) {
	c := &s.recoveries
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, asking := c.waiting[r]; asking || c.closed {
		return
	}
	w := recoveryWait{since: time.Now()}
	c.waiting[r] = w
	c.asking.Go(func() {
		for recovery := s.nextRecovery(r, w); recovery != nil; recovery = s.nextRecovery(r, w) {
			s.tryRecovery(r, recovery, &w)
		}
	})
}

// nextRecovery publishes a wait, or returns nil if the replica's goroutine must end. It looks under the lock, so a later recovery
// starts another one.
func (s *Set) nextRecovery(r *replica.Replica, w recoveryWait) *replica.Recovery {
	gone := s.ctx.Err() != nil || !s.hosts(r) || r.View().Failed
	c := &s.recoveries
	c.mu.Lock()
	defer c.mu.Unlock()
	recovery := r.Recovery()
	if gone || recovery == nil {
		delete(c.waiting, r)
		return nil
	}
	c.waiting[r] = w
	return recovery
}

// tryRecovery asks tiering once where the partition's remote segments end. It then lets the replica lead, or pauses before the next
// question. The cases of the switch that do not return let it lead. listed means that tiering lists remote records which the log lacks,
// and behind which it cannot go on yet, as when the store is down.
func (s *Set) tryRecovery(r *replica.Replica, recovery *replica.Recovery, w *recoveryWait) {
	before := w.awaited
	timeout := tierProbeTimeout
	if before.End > 0 {
		timeout = storeAnswerTimeout
	}
	req := endRequest(r)
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	resp, err := s.o.Tiering.FindEnd(ctx, req)
	cancel()
	var at *log.LocalStart
	if err == nil {
		at = w.take(resp, req.GetLog().GetLogEndOffset(), recovery.LeaderEpoch)
	} else {
		w.reason = err.Error()
	}
	switch listed := w.awaited.End > 0; {
	case s.ctx.Err() != nil:
		return
	// Nothing stands in the way: the log is complete, or can restart at at, or the topic is no longer tiered.
	case err == nil && !listed, !r.Tiered():
	case listed && s.isGivenUp(r, at, req, w.awaited.End):
		s.o.Logger.Warn("leaving remote records behind, as log.accepted.losses allows", "partition", r.String(), "offsets", w.awaited.String())
	// Tiering has not answered, and only the operator may end this wait.
	case !listed && needsAnswer(r, recovery):
		if !s.givesUpUnknown(r, w) {
			s.pauseRecovery()
			return
		}
	case !listed && time.Since(w.since) >= s.recoveryTimeout(r, recovery):
		s.o.Logger.Warn("leading without an answer from tiering; any later remote records are left behind", "partition", r.String(), "error", err)
	default:
		if w.awaited != before {
			s.o.Logger.Error("a new leader waits for its remote records; see docs/runbooks/lost-records.md",
				"partition", r.String(), "offsets", w.awaited.String(), "reason", w.reason)
		}
		s.pauseRecovery()
		return
	}
	select {
	case <-r.EndRecovery(recovery, at, resp.GetStableOffset()):
	case <-s.ctx.Done():
	}
}

func (s *Set) pauseRecovery() {
	_ = lifecycle.Sleep(s.ctx, backoff.Jitter(recoveryPause)) // The end of the set ends the wait.
}

// givesUpUnknown reports whether the operator lets a replica lead without tiering's answer, and logs either outcome once.
func (s *Set) givesUpUnknown(r *replica.Replica, w *recoveryWait) bool {
	began := w.since.UnixMilli()
	loss := configdef.LossOfUnknown(r.Topic(), s.o.ID, began, began)
	if s.isAccepted(loss) || s.isAccepted(configdef.LossOfUnknown("", s.o.ID, began, began)) {
		s.o.Logger.Warn("leaving any remote records behind, as log.accepted.losses allows", "partition", r.String())
		return true
	}
	if !w.offered {
		w.offered = true
		s.o.Logger.Error("a new leader may lack the remote history, and waits for tiering; see docs/runbooks/lost-records.md",
			"partition", r.String(), "reason", w.reason, "entry_to_give_up", loss.String())
	}
	return false
}

// take notes tiering's answer for a log that ends at end. It returns the state in which the log must restart behind the remote segments,
// or nil if the log is to stay as it is.
func (w *recoveryWait) take(resp *tieringv1.FindEndResponse, end int64, leaderEpoch int32) (at *log.LocalStart) {
	w.awaited = report.OffsetRange{}
	w.reason = resp.GetReason()
	if resp.GetStart() != nil {
		start := replica.LocalStartOf(resp.GetStart())
		if err := start.Check(leaderEpoch); err != nil {
			w.reason = err.Error()
		} else {
			at = &start
			end = start.LocalStart
		}
	}
	if end < resp.GetEndOffset() {
		w.awaited = report.OffsetRange{Start: end, End: resp.GetEndOffset()}
	}
	return at
}

// endRequest describes a replica's log for tiering, which looks for remote segments that continue it.
func endRequest(r *replica.Replica) *tieringv1.FindEndRequest {
	k := r.Key()
	v := r.View()
	l := r.Log()
	end := v.LogEnd
	if l.Losses().Lost() && r.Empty() && v.LogStart < end {
		end-- // Its start behind the remote tier may have been interrupted, so it needs the last segment again.
	}
	lastEpoch := l.EpochForOffset(end - 1)
	if end > 0 && end == v.LogStart && !l.Losses().Lost() {
		lastEpoch = l.HighestEpoch()
	}
	return &tieringv1.FindEndRequest{TopicId: k.TopicID[:], Partition: k.Partition, LastEpoch: lastEpoch, Log: &storagev1.TierDescription{
		LogStartOffset: v.LogStart, LocalLogStartOffset: min(v.LocalStart, end), LogEndOffset: end, Epochs: storage.ProtoEpochs(l.Epochs()),
	}}
}

// isGivenUp reports whether the operator has named all that would be left behind now. That may be more than the last answer has said:
// without tiering, the intact segments before a lost one are out of reach too.
func (s *Set) isGivenUp(r *replica.Replica, at *log.LocalStart, req *tieringv1.FindEndRequest, end int64) bool {
	from := req.GetLog().GetLogEndOffset()
	if at != nil {
		from = at.LocalStart
	}
	return s.isAccepted(configdef.Loss{TopicPartition: r.Name(), FirstOffset: from, LastOffset: end - 1})
}

func (s *Set) isAccepted(loss configdef.Loss) bool {
	return slices.ContainsFunc(s.Config().AcceptedLosses(), func(l configdef.Loss) bool { return l.Covers(loss) })
}

// needsAnswer reports whether a leader must wait for tiering without a timeout. Its first append would reuse the offsets of the remote
// records that it lacks, and so make those unreadable. There are two cases:
//
//   - Its log is lost. A partition that was created while this node was dead looks the same, and only tiering can tell the two apart.
//   - It may have missed records that only lost disks had, and the topic does not allow unclean elections.
func needsAnswer(r *replica.Replica, recovery *replica.Recovery) bool {
	return r.Log().Losses().Lost() || !hasOnlyCrashed(recovery) && !r.Log().Config().UncleanLeaderElectionEnable
}

// hasOnlyCrashed reports whether an election is unclean only because all replicas have crashed. The best of their logs is hardly ever
// behind the uploads.
func hasOnlyCrashed(recovery *replica.Recovery) bool {
	return len(recovery.Replicas) == 1 || recovery.HasVouchedLeader()
}

// recoveryTimeout is how long a leader waits for tiering's first answer if needsAnswer is false.
func (s *Set) recoveryTimeout(r *replica.Replica, recovery *replica.Recovery) time.Duration {
	if hasOnlyCrashed(recovery) && r.View().LogEnd > 0 {
		return 0
	}
	return configdef.LogRecoveryTieringTimeoutMs.Duration(s.Config())
}

// RecoveringLeaders describes the replicas that wait to lead, except for those that have only just asked.
func (s *Set) RecoveringLeaders() (waits []report.TierWait) {
	c := &s.recoveries
	c.mu.Lock()
	defer c.mu.Unlock()
	for r, w := range c.waiting {
		recovery := r.Recovery()
		if waited := time.Since(w.since); waited >= recoveryPause && recovery != nil {
			waits = append(waits, report.TierWait{
				TopicPartition: report.TopicPartition(r.Name()), Node: s.o.ID, Recovering: true,
				NoTimeout: needsAnswer(r, recovery), BeganMs: w.since.UnixMilli(),
				Offsets: w.awaited, Seconds: waited.Seconds(), Reason: w.reason,
			})
		}
	}
	return waits
}
