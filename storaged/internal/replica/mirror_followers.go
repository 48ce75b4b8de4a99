package replica

import (
	"sync"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// comparisons are what a mirror's leader has found out about its followers' logs.
//
// An ordinary leader never gets the records that it has told a follower to drop. A mirror's leader copies them from the source again,
// with the same epochs. A late or repeated fetch would then match, and count as confirming records that the follower has dropped. So
// the leader keeps to its answer until the follower has truncated.
type comparisons struct {
	mu         sync.Mutex
	byFollower map[int32]comparison
}

type comparison struct {
	leaderEpoch int32
	brokerEpoch int64
	// diverging answers the fetches up to this value of Truncations.
	diverging   storage.EpochEndOffset
	truncations uint32
	// matched means that the follower's log was a part of this one. All that it has appended since is too.
	matched bool
}

// compareWithMirror is checkDivergence for a follower of a mirror.
func (r *Replica) compareWithMirror(req *storage.FetchRequest, p *storage.FetchPartition, v *View, res *storage.FetchPartitionResult) errcode.Code {
	r.comparisons.mu.Lock()
	defer r.comparisons.mu.Unlock()
	c := r.comparisons.byFollower[req.ReplicaID]
	if c.leaderEpoch > v.LeaderEpoch || c.brokerEpoch > req.ReplicaEpoch && c.leaderEpoch == v.LeaderEpoch {
		return errcode.NotLeaderOrFollower
	}
	if sameEpoch := c.leaderEpoch == v.LeaderEpoch; !sameEpoch || c.brokerEpoch != req.ReplicaEpoch {
		c = comparison{leaderEpoch: v.LeaderEpoch, brokerEpoch: req.ReplicaEpoch, matched: sameEpoch && c.matched}
	}
	if p.Truncations > 0 && p.Truncations <= c.truncations {
		res.Diverging = c.diverging
		return errcode.None
	}
	code := r.checkDivergence(p, v, res)
	if code == errcode.None && res.Diverging == storage.NoDivergence && !c.matched {
		// What an earlier leader copied beyond this one's start may differ: the source may have compacted or deleted it since.
		c.matched = isBlank(p) || p.FetchOffset <= v.EpochStart
		if !c.matched {
			res.Diverging = storage.EpochEndOffset{Epoch: p.LastFetchedEpoch, EndOffset: v.EpochStart}
		}
	}
	if res.Diverging != storage.NoDivergence {
		c.diverging = res.Diverging
		c.truncations = p.Truncations
	}
	if r.comparisons.byFollower == nil {
		r.comparisons.byFollower = map[int32]comparison{}
	}
	r.comparisons.byFollower[req.ReplicaID] = c
	return code
}
