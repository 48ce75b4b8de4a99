package replica

import (
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/stall"
)

// Disk returns the state of the replica's log directory.
func (r *Replica) Disk() *stall.State {
	if d := r.Dir(); d != nil {
		return d.Watch().State()
	}
	return &stall.State{}
}

// UpdateSuspension decides whether a follower on a troubled disk asks for no records, which keeps its leader from waiting for it and from
// taking it back into the ISR. It reports whether that has changed, and does not wait for the loop.
//
// Only a replica that the controller has taken out of the ISR is suspended. On probation it returns early if writes depend on it.
func (r *Replica) UpdateSuspension(disk *stall.State, image metadata.Reader) bool {
	p := image.Partition(r.key.TopicID, r.key.Partition)
	out := disk.Troubled() && p != nil && !slices.Contains(p.ISR, r.env.Machine.Self) &&
		(disk.Hung || len(p.ISR) >= min(int(r.minISR.Load()), len(p.Replicas)))
	return r.suspended.Swap(out) != out
}

// IsSuspended returns the last decision of UpdateSuspension.
func (r *Replica) IsSuspended() bool { return r.suspended.Load() }

// try is Do, but stops waiting once the disk lags, and reports whether the function has run. It may still run later.
func (r *Replica) try(f func()) bool {
	if r.Disk().Hung {
		return false
	}
	done := r.begin(f)
	for check := time.Tick(stall.Tick); ; {
		select {
		case <-done:
			return true
		case <-check:
			if r.Disk().Lagging {
				return false
			}
		}
	}
}

// Redirect answers the appends that have been waiting for a while, in the partitions for which there is a new leader. It is for
// replicas whose loops cannot do that, because their disk hangs.
func (t *Timeouts) Redirect(newLeader func(kafka.TopicIDPartition) (storage.CurrentLeader, bool)) {
	t.mu.Lock()
	waiting := slices.Collect(maps.Keys(t.slow))
	t.mu.Unlock()
	for _, op := range waiting {
		for i, k := range op.unsettled() {
			if leader, ok := newLeader(k); ok {
				op.settle(i, func(r *storage.PartitionAppendResult) {
					r.Error = errcode.NotLeaderOrFollower
					r.Leader = leader
					r.OutcomeUnknown = op.stages[i] >= stageWriting
				})
			}
		}
	}
}

// unsettled returns the partitions without an outcome, by their index.
func (op *AppendOp) unsettled() map[int]kafka.TopicIDPartition {
	op.mu.Lock()
	defer op.mu.Unlock()
	out := map[int]kafka.TopicIDPartition{}
	for i, s := range op.stages {
		if s != stageSettled {
			out[i] = kafka.TopicIDPartition{TopicID: op.result.Partitions[i].TopicID, Partition: op.result.Partitions[i].Partition}
		}
	}
	return out
}
