package replica

import (
	"errors"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/storaged/internal/space"
)

// errDiskFull is also the message that the producer gets.
var errDiskFull = errors.New("the disk of the partition's leader is full (log.dir.min.free.bytes); writes resume when space is freed")

// SpaceLevel returns how full the replica's disk is.
func (r *Replica) SpaceLevel() space.Level {
	if d := r.Dir(); d != nil {
		return d.Volume().Level()
	}
	return space.Normal
}

// mayAppend reports whether there is space for an append. Coordinators and transaction markers may go below the floor, so that
// consumers can commit, transactions can end, and tiering can record the copies that free space.
func (r *Replica) mayAppend(op *AppendOp) bool {
	level := r.SpaceLevel()
	return level == space.Normal || level < space.Exhausted && (op.marker != nil || op.req.WriterEpoch != storage.NoWriterEpoch && r.shards != 0)
}

// MayReplicate reports whether there is space for records from the leader.
func (r *Replica) MayReplicate() bool {
	level := r.SpaceLevel()
	return level < space.Critical || level < space.Exhausted && r.shards != 0
}

// fetchBytes returns how much a follower asks for. Zero tells the leader not to wait for this replica, which still learns of
// deleted and tiered records.
func (r *Replica) fetchBytes(limit int32) int32 {
	if r.IsSuspended() {
		return 0
	}
	if r.MayReplicate() {
		return max(limit, 1)
	}
	r.env.Host.ReplicationStalled(r)
	return 0
}
