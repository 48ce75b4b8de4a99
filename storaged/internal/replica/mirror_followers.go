package replica

import (
	"sync"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/storage"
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
	// aligned means that a position of the follower was at the edge of a batch. All later ones are then.
	aligned bool
}

// compareWithMirror is checkDivergence for a follower of a mirror.
func (r *Replica) compareWithMirror(req *storage.FetchRequest, p *storage.FetchPartition, v *View, res *storage.FetchPartitionResult) errcode.Code {
	r.comparisons.mu.Lock()
	defer r.comparisons.mu.Unlock()
	c := r.comparisons.byFollower[req.ReplicaID]
	if c.leaderEpoch > v.LeaderEpoch || c.brokerEpoch > req.ReplicaEpoch && c.leaderEpoch == v.LeaderEpoch {
		return errcode.NotLeaderOrFollower
	}
	if c.leaderEpoch != v.LeaderEpoch || c.brokerEpoch != req.ReplicaEpoch {
		c = comparison{leaderEpoch: v.LeaderEpoch, brokerEpoch: req.ReplicaEpoch}
	}
	if p.Truncations > 0 && p.Truncations <= c.truncations {
		res.Diverging = c.diverging
		return errcode.None
	}
	code := r.checkDivergence(p, v, res)
	if code == errcode.None && res.Diverging == storage.NoDivergence && !c.aligned {
		code = r.checkAligned(p, v, res)
		c.aligned = code == errcode.None && res.Diverging == storage.NoDivergence
	}
	if res.Diverging != storage.NoDivergence {
		c.diverging, c.truncations, c.aligned = res.Diverging, p.Truncations, false
	}
	if r.comparisons.byFollower == nil {
		r.comparisons.byFollower = map[int32]comparison{}
	}
	r.comparisons.byFollower[req.ReplicaID] = c
	return code
}

// checkAligned makes a follower diverge whose log ends inside an uncommitted batch. Two leaders may have copied the same offsets in
// different batches, before and after the source's compaction.
func (r *Replica) checkAligned(p *storage.FetchPartition, v *View, res *storage.FetchPartitionResult) errcode.Code {
	if p.LastFetchedEpoch < 0 || p.LogStartOffset >= p.FetchOffset || p.FetchOffset <= v.HighWatermark || p.FetchOffset >= v.LogEnd {
		return errcode.None
	}
	if r.Disk().ReadsHang {
		return errcode.KafkaStorageError
	}
	h, err := r.Log().HeaderOf(p.FetchOffset)
	if err != nil {
		return r.readError(err)
	}
	if h != nil && h.BaseOffset() < p.FetchOffset {
		res.Diverging = storage.EpochEndOffset{Epoch: p.LastFetchedEpoch, EndOffset: h.BaseOffset()}
	}
	return errcode.None
}
