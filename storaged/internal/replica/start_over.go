package replica

import (
	"math"
	"slices"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/log"
)

// startOver is the divergence with which a leader tells a follower to drop its whole log. No log has this epoch.
var startOver = storage.EpochEndOffset{Epoch: math.MaxInt32, EndOffset: 0}

// readForFollower serves a follower, unless it may have records whose tombstones or markers this log has dropped.
func (r *Replica) readForFollower(
	req *storage.FetchRequest, p *storage.FetchPartition, v *View, res storage.FetchPartitionResult, maxBytes int, minOne bool,
) storage.FetchPartitionResult {
	l := r.Log()
	state := l.Purges().Last()
	copier := log.Copier{ID: req.ReplicaID, Term: v.LeaderEpoch, End: p.FetchOffset, Stalled: p.MaxBytes == 0, Blank: isBlank(p)}
	switch {
	case v.Mirror != nil && copier.Blank && p.LogStartOffset > v.LogStart && !r.electable(req.ReplicaID, v):
		// It has missed a cut below its start. As a leader it would hide the earlier records, and the others would delete them.
		res.Diverging = storage.EpochEndOffset{EndOffset: v.LogStart}
		return res
	case p.FetchOffset >= v.HighWatermark && (p.FetchOffset >= state.Below || r.electable(req.ReplicaID, v)):
		l.ReleaseCopier(req.ReplicaID)
	case l.AdmitCopier(copier, state):
	case slices.Contains(v.ISR, req.ReplicaID) || r.env.Damaged != nil && r.env.Damaged(r):
		// It keeps its records while it could be elected, or a repair of this log could need them.
		return FailedFetch(p, errcode.OffsetNotAvailable, v.CurrentLeader())
	default:
		res.Diverging = startOver
		return res
	}
	res = r.readRecords(req, p, v, res, maxBytes, minOne)
	if now := r.Log().Purges().Last(); now != state && p.FetchOffset < now.Below {
		res.Records.Release()
		return FailedFetch(p, errcode.OffsetNotAvailable, v.CurrentLeader())
	}
	// What a mirror has copied may lack tombstones that its source has dropped.
	if v.Mirror == nil {
		res.PurgedKnown = true
		res.PurgedOffset = state.Below
	}
	return res
}

// electable reports whether the controller counts on a replica to have all committed records.
func (r *Replica) electable(id int32, v *View) bool {
	p := r.env.Image().Partition(r.key.TopicID, r.key.Partition)
	return slices.Contains(v.ISR, id) || p != nil && slices.Contains(p.ELR, id)
}

// startAgain empties a follower's log at its leader's request.
func (r *Replica) startAgain(leaderStart int64) error {
	r.env.Logger.Warn("copying the log again, because the leader has dropped tombstones or transaction markers that it lacks",
		"partition", r.String(), "leader", r.machine.Leader(), "own_end", r.machine.LogEnd())
	r.truncations++
	return r.restartAt(leaderStart)
}

// mustStartEarlier reports whether a divergence tells a blank follower that its log starts after the leader's.
func (r *Replica) mustStartEarlier(c *Copied) bool {
	v := r.View()
	leaderStart := c.Result.LogStartOffset
	return v.lastFetchedEpoch(c.LeaderEpoch) < 0 && c.Result.Diverging.EndOffset == leaderStart && leaderStart < v.LogStart
}

// startEarlier moves a blank follower back to its leader's start. That is no loss: the leader has accepted the fetch offset, so
// its log reaches at least as far as this one.
func (r *Replica) startEarlier(leaderStart int64) error {
	r.env.Logger.Info("restarting the log at the leader's log start offset", "partition", r.String(), "own_end", r.machine.LogEnd(), "start", leaderStart)
	r.truncations++
	return r.restartAt(leaderStart)
}

// inheritPurge must precede the append of a leader's batches. What they lack may have been a tombstone, which other replicas will ask
// this one for if it leads.
func (r *Replica) inheritPurge(compactedEnd int64, from *storage.FetchPartitionResult) error {
	switch {
	case compactedEnd <= r.Log().Purges().Last().Below:
		return nil
	case from.PurgedKnown:
		return r.Log().Purges().Inherit(from.PurgedOffset)
	}
	// The high watermark covers the following fetches too, which saves a sync for each.
	return r.Log().Purges().Inherit(max(compactedEnd, from.HighWatermark))
}

// releaseRemoved lets the cleaner drop the tombstones that it has kept for followers which are no longer replicas.
func (r *Replica) releaseRemoved(before, now []int32) {
	for _, id := range before {
		if l := r.Log(); l != nil && !slices.Contains(now, id) {
			l.ReleaseCopier(id)
		}
	}
}
