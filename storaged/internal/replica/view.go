package replica

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/storaged/internal/partition"
)

// View is an immutable snapshot of a replica for readers.
type View struct {
	HighWatermark int64
	LastStable    int64
	LogEnd        int64
	*standing
}

// standing is the part of a view that an ordinary append leaves alone. Successive views share it.
type standing struct {
	status
	// ISR is set only on leaders.
	ISR      []int32
	Replicas []int32
}

// status holds the fields of a standing that == can compare.
type status struct {
	Role           partition.Role
	Leader         int32
	LeaderEpoch    int32
	PartitionEpoch int32
	// EpochStart is the start offset of the leader's epoch; set only on leaders.
	EpochStart int64
	LogStart   int64
	// LocalStart is the local log start offset; earlier records are in the remote tier. RemoteEnd is the offset after the last
	// record known to be remote; 0 for none.
	LocalStart int64
	RemoteEnd  int64
	// LastEpoch is the newest epoch in the log; -1 for none.
	LastEpoch int32
	// Failed means that the log cannot be used.
	Failed bool
	// Mirror is nil unless the topic is or was a mirror, or is fenced.
	Mirror *mirror.Topic
	// Truncations grows whenever a leader has had the log truncated.
	Truncations uint32
	skippedTo   storage.EpochEndOffset

	UnderReplicated, UnderMinISR, AtMinISR bool
}

// Leads reports whether the replica leads.
func (v *View) Leads() bool { return v.Role == partition.Leading }

// CurrentLeader returns the leader hint for clients.
func (v *View) CurrentLeader() storage.CurrentLeader {
	return storage.CurrentLeader{ID: v.Leader, Epoch: v.LeaderEpoch}
}

// Bound is the limit up to which a reader may read.
type Bound int8

// The bounds: consumers see committed records, read_committed ones only those of transactions that have ended, followers
// everything.
const (
	ToHighWatermark Bound = iota
	ToLastStable
	ToLogEnd
)

// BoundOf is the bound of a fetch.
func BoundOf(req *storage.FetchRequest) Bound {
	switch {
	case req.ReplicaID >= 0:
		return ToLogEnd
	case req.Isolation == storage.ReadCommitted:
		return ToLastStable
	}
	return ToHighWatermark
}

// End returns the exclusive upper bound for a reader.
func (v *View) End(b Bound) int64 {
	switch b {
	case ToLogEnd:
		return v.LogEnd
	case ToLastStable:
		return v.LastStable
	case ToHighWatermark:
	}
	return v.HighWatermark
}

// publish makes the current state visible to readers and wakes the waiters.
func (r *Replica) publish() {
	m := r.machine
	v := &View{HighWatermark: m.HighWatermark(), LastStable: m.HighWatermark(), LogEnd: m.LogEnd()}
	s := status{
		Role:            m.Role(),
		Leader:          m.Leader(),
		LeaderEpoch:     m.LeaderEpoch(),
		PartitionEpoch:  m.PartitionEpoch(),
		EpochStart:      m.EpochStart(),
		LogStart:        m.LogStart(),
		LastEpoch:       -1,
		Failed:          r.failed,
		Mirror:          r.mirror.Topic,
		Truncations:     r.truncations,
		skippedTo:       r.skippedTo,
		UnderReplicated: m.UnderReplicated(),
		UnderMinISR:     m.UnderMinISR(),
		AtMinISR:        m.AtMinISR(),
	}
	if r.Log() != nil {
		s.LastEpoch = r.Log().LatestEpoch()
		s.LocalStart = r.Log().LocalLogStartOffset()
		s.RemoteEnd = r.Log().RemoteEndOffset()
		v.LastStable = min(v.HighWatermark, r.Log().LastStableOffset())
	}
	old := r.view.Load()
	if old != nil && old.status == s && slices.Equal(old.ISR, m.ISR()) && slices.Equal(old.Replicas, m.Replicas()) {
		v.standing = old.standing
	} else {
		v.standing = &standing{status: s, ISR: m.ISR(), Replicas: m.Replicas()}
	}
	r.view.Store(v)
	r.relayed.forget(v)
	r.waiters.wake(old, v)
	if old != nil {
		r.NoteChange()
	}
}

// NoteChange tells the host that the view or the log's producers may have changed.
func (r *Replica) NoteChange() {
	if !r.changed.Load() && !r.changed.Swap(true) {
		r.env.Host.Changed(r)
	}
}

// ExpectChange makes the next change reach the host again.
func (r *Replica) ExpectChange() { r.changed.Store(false) }
