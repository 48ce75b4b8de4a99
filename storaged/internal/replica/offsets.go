package replica

import (
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/log"
	"math"
)

// The special timestamps of ListOffsets.
const (
	latest                = -1
	earliest              = -2
	maxTimestamp          = -3
	earliestLocal         = -4
	latestTiered          = -5
	earliestPendingUpload = -6
)

// Replica ids of ListOffsets: ordinary clients, and debugging clients, which may query followers and see everything.
const (
	clientReplicaID    = -1
	debuggingReplicaID = -2
)

// Offset is the result of one ListOffsets lookup.
type Offset struct {
	Code        errcode.Code
	Timestamp   int64
	Offset      int64
	LeaderEpoch int32
	// SearchTier means that the match may precede the local log: records from LogStart up to LocalStart are in the remote tier,
	// in the history of CurrentLeaderEpoch.
	SearchTier           bool
	LogStart, LocalStart int64
	CurrentLeaderEpoch   int32
}

func noOffset(code errcode.Code) Offset {
	return Offset{Code: code, Timestamp: -1, Offset: -1, LeaderEpoch: -1}
}

// FindOffset performs one ListOffsets lookup.
func (r *Replica) FindOffset(req *storagev1.ListOffsetsRequest, q *storagev1.ListOffsetsPartition) Offset {
	if q.GetLogEnd() {
		return r.logEnd(q)
	}
	v := r.View()
	replica := req.GetReplicaId()
	if code := v.Check(q.GetCurrentLeaderEpoch(), replica != debuggingReplicaID); code != errcode.None {
		return noOffset(code)
	}
	bound := ToLogEnd
	lagging := false
	if replica == clientReplicaID {
		bound = ToHighWatermark
		if int8(req.GetIsolation()) == storage.ReadCommitted {
			bound = ToLastStable
		}
		// A new leader does not yet know how much of the log from earlier epochs is committed. An offset below what a client
		// has already seen would send it back in time.
		lagging = v.Leads() && v.EpochStart > v.HighWatermark
	}
	end := v.End(bound)
	switch t := q.GetTimestamp(); t {
	case latest:
		if lagging {
			return noOffset(errcode.OffsetNotAvailable)
		}
		return Offset{Timestamp: -1, Offset: end, LeaderEpoch: r.epochAtEnd(v, end)}
	case earliest:
		return r.positionAt(v.LogStart)
	case earliestLocal:
		return r.positionAt(v.LocalStart)
	case latestTiered, earliestPendingUpload:
		return r.tierPosition(v, t, end, lagging)
	case maxTimestamp:
		found, ok, err := r.Log().OffsetOfMaxTimestamp()
		out := r.searched(found, ok, err, end, lagging)
		if replica == clientReplicaID && (!ok || found.Offset < end) {
			r.addRemoteRange(&out, v)
		}
		return out
	default:
		if t < 0 {
			return noOffset(errcode.UnsupportedVersion)
		}
		found, ok, err := r.Log().OffsetForTimestamp(t)
		out := r.searched(found, ok, err, end, lagging)
		r.addRemoteRange(&out, v)
		out.SearchTier = out.LocalStart > out.LogStart && replica == clientReplicaID
		return out
	}
}

// epochAtEnd returns the epoch that a consumer keeps with the latest offset. A mirror's own epoch is in no log's history.
func (r *Replica) epochAtEnd(v *View, end int64) int32 {
	if v.Mirror.IsMirror() {
		return r.Log().EpochForOffset(end - 1)
	}
	return v.LeaderEpoch
}

// addRemoteRange adds the offsets that a finished search of the local log may not have seen. They come from the log, not from the
// view: segments may have left the disk during the search.
func (r *Replica) addRemoteRange(out *Offset, v *View) {
	// In this order, so that retention in a log that is not tiered leaves an empty range.
	out.LocalStart = r.Log().LocalLogStartOffset()
	out.LogStart = r.Log().LogStartOffset()
	out.CurrentLeaderEpoch = v.LeaderEpoch
}

// positionAt returns an offset with its leader epoch. For an empty log, that is the epoch starting at the offset.
func (r *Replica) positionAt(offset int64) Offset {
	return Offset{Timestamp: -1, Offset: offset, LeaderEpoch: r.Log().EpochForOffset(offset)}
}

// tierPosition returns the last offset in the remote tier, or the first one pending upload. It returns no offset if the log is
// not tiered, or if a new leader has not yet learned what is remote. As in any other lookup, an offset at or above the reader's
// bound is not found: a fully uploaded log has nothing pending.
func (r *Replica) tierPosition(v *View, position, end int64, lagging bool) Offset {
	if !r.tiered.Load() {
		return noOffset(errcode.None)
	}
	offset := v.RemoteEnd - 1
	switch {
	case position == latestTiered && v.RemoteEnd == 0:
		return noOffset(errcode.None)
	case position == latestTiered:
	case v.RemoteEnd == 0 && v.LocalStart > v.LogStart:
		return noOffset(errcode.None)
	default:
		offset = max(v.RemoteEnd, v.LogStart)
	}
	found := log.TimestampOffset{Timestamp: -1, Offset: offset, LeaderEpoch: r.Log().EpochForOffset(offset)}
	return r.searched(found, true, nil, end, lagging)
}

// searched builds the result of a search. A match beyond the reader's bound counts as not found.
func (r *Replica) searched(found log.TimestampOffset, ok bool, err error, end int64, lagging bool) Offset {
	switch {
	case err != nil:
		return noOffset(r.readError(err))
	case ok && found.Offset < end:
		return Offset{Timestamp: found.Timestamp, Offset: found.Offset, LeaderEpoch: found.LeaderEpoch}
	case lagging:
		return noOffset(errcode.OffsetNotAvailable)
	}
	return noOffset(errcode.None)
}

// logEnd returns the leader's log end offset, serialized with the appends: once it returns, no append with a shard epoch older
// than the one in the node's image can still be written.
func (r *Replica) logEnd(q *storagev1.ListOffsetsPartition) Offset {
	var out Offset
	r.Do(func() {
		v := r.View()
		if code := v.Check(q.GetCurrentLeaderEpoch(), true); code != errcode.None {
			out = noOffset(code)
			return
		}
		out = Offset{Timestamp: -1, Offset: r.machine.LogEnd(), LeaderEpoch: r.machine.LeaderEpoch()}
	})
	return out
}

// EpochEnd answers OffsetForLeaderEpoch.
func (r *Replica) EpochEnd(currentLeaderEpoch, epoch int32) (storage.EpochEndOffset, errcode.Code) {
	v := r.View()
	if code := v.Check(currentLeaderEpoch, true); code != errcode.None {
		return storage.NoDivergence, code
	}
	if v.takesSourcesReaders() && epoch >= v.LastEpoch && epoch <= v.LeaderEpoch {
		// The epoch has no end yet. After an error, Java's consumer would leave its position out of its last commit.
		return storage.EpochEndOffset{Epoch: epoch, EndOffset: math.MaxInt64}, errcode.None
	}
	return r.Log().EndOffsetAsLeader(epoch, v.LeaderEpoch), errcode.None
}
