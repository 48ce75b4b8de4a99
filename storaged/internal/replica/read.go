package replica

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/partition"
)

// Check returns None if this replica may serve a reader with the given leader epoch (-1 for any).
func (v *View) Check(epoch int32, leaderOnly bool) errcode.Code {
	switch {
	case v.Failed:
		return errcode.KafkaStorageError
	case epoch >= 0 && epoch < v.LeaderEpoch:
		return errcode.FencedLeaderEpoch
	case epoch >= 0 && epoch > v.LeaderEpoch:
		return errcode.UnknownLeaderEpoch
	case v.Role == partition.Idle, leaderOnly && !v.Leads():
		return errcode.NotLeaderOrFollower
	}
	return errcode.None
}

// takesSourcesReaders reports whether the log is a mirror that is being promoted. A reader may then be ahead of it, with records that
// are yet to be copied, and must wait instead of being sent back.
func (v *View) takesSourcesReaders() bool {
	return v.Mirror != nil && v.Mirror.State == mirror.Promoting
}

// FailedFetch is the result of a fetch that reads nothing.
func FailedFetch(p *storage.FetchPartition, code errcode.Code, leader storage.CurrentLeader) storage.FetchPartitionResult {
	return storage.FetchPartitionResult{
		TopicID: p.TopicID, Partition: p.Partition, Error: code,
		HighWatermark: -1, LastStableOffset: -1, LogStartOffset: -1,
		PreferredReadReplica: -1, Diverging: storage.NoDivergence, Leader: leader,
	}
}

// Read reads up to maxBytes for a fetch, but at least one batch if minOne is set.
//
// If a follower's read has neither an error nor a divergence, the caller must Report it with the returned view.
func (r *Replica) Read(req *storage.FetchRequest, p *storage.FetchPartition, maxBytes int, minOne bool) (res storage.FetchPartitionResult, view *View) {
	v := r.View()
	follower := req.ReplicaID >= 0
	// A consumer that names its rack may have been sent to a follower; any other consumer expects the leader, and must not get
	// an out-of-range error from a follower.
	leaderOnly := follower || req.RackID == ""
	code := v.Check(p.CurrentLeaderEpoch, leaderOnly)
	if code == errcode.None && follower {
		code = r.checkFollower(req, p, v)
	}
	if code != errcode.None {
		return FailedFetch(p, code, v.CurrentLeader()), v
	}
	res = storage.FetchPartitionResult{
		TopicID: p.TopicID, Partition: p.Partition,
		HighWatermark: v.HighWatermark, LastStableOffset: v.LastStable, LogStartOffset: v.LogStart,
		PreferredReadReplica: -1, Diverging: storage.NoDivergence, Leader: storage.NoLeader, RemoteEndOffset: v.RemoteEnd,
	}
	switch {
	case follower && v.Mirror.IsMirror():
		code = r.compareWithMirror(req, p, v, &res)
	// The consumer comes from the mirror's source, and is ahead of the copy. It gets an empty result, and waits.
	case !follower && p.FetchOffset > v.LogEnd && v.takesSourcesReaders():
		return res, v
	default:
		code = r.checkDivergence(p, v, &res)
	}
	if code != errcode.None {
		return FailedFetch(p, code, v.CurrentLeader()), v
	}
	if res.Diverging.Epoch >= 0 {
		return res, v // The reader must truncate first.
	}
	if p.FetchOffset < v.LogStart || p.FetchOffset > v.LogEnd {
		return FailedFetch(p, errcode.OffsetOutOfRange, v.CurrentLeader()), v
	}
	if p.FetchOffset < v.LocalStart {
		return r.movedToTier(req, p, v, &res), v
	}
	if follower {
		return r.readForFollower(req, p, v, res, maxBytes, minOne), v
	}
	if end := v.End(BoundOf(req)); p.FetchOffset < end {
		res.InOlderSegment = r.Log().InOlderSegment(p.FetchOffset, end)
	}
	return r.readRecords(req, p, v, res, maxBytes, minOne), v
}

// readRecords adds the records at an offset of the local log to a result, or references to them.
func (r *Replica) readRecords(
	req *storage.FetchRequest, p *storage.FetchPartition, v *View, res storage.FetchPartitionResult, maxBytes int, minOne bool,
) storage.FetchPartitionResult {
	end := v.End(BoundOf(req))
	hasRoom := maxBytes > 0 || minOne
	if p.FetchOffset >= end || !hasRoom {
		return res
	}
	if req.ReplicaID >= 0 && req.TakesReferences {
		res.Relayed, end = r.relayed.read(v, p.FetchOffset, maxBytes, minOne)
		if end == p.FetchOffset {
			return res
		}
	}
	if r.Disk().ReadsHang {
		// Waiting would hold up the other partitions of the fetch.
		return FailedFetch(p, errcode.KafkaStorageError, v.CurrentLeader())
	}
	var err error
	res.Records, res.AbortedTransactions, err = r.Log().Fetch(req, p.FetchOffset, maxBytes, end, minOne)
	res.AbortedTransactions = abortedIn(&res, p.FetchOffset, end)
	forMirrorsFollower := req.ReplicaID >= 0 && v.Mirror.IsMirror()
	if err == nil && forMirrorsFollower && r.View().LeaderEpoch != v.LeaderEpoch {
		// The records may be those of the next leader, which the follower cannot tell from a source's epochs.
		err = errcode.FencedLeaderEpoch.Err()
	}
	if err != nil {
		res.Records.Release()
		res.Records = storage.Records{}
		if errcode.Of(err) == errcode.OffsetMovedToTieredStorage {
			return r.movedToTier(req, p, v, &res) // deleted locally since the view was taken
		}
		return r.readFailed(p, v, err)
	}
	return res
}

// abortedIn keeps the aborted transactions that overlap the returned records, sorted by first offset as some clients need.
func abortedIn(res *storage.FetchPartitionResult, from, limit int64) []storage.AbortedTransaction {
	list := res.AbortedTransactions
	slices.SortStableFunc(list, func(a, b storage.AbortedTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	if len(list) == 0 {
		return list
	}
	for it := recordbatch.IterateBuffers(res.Records.Buffers); it.Next(); {
		limit = it.Header().NextOffset()
	}
	if files := res.Records.Files; len(files) > 0 {
		// The base offset of the following batch tells where a region ends, without reading the region.
		last := &files[len(files)-1]
		var base [8]byte
		if _, err := last.File.ReadAt(base[:], last.Offset+int64(last.Length)); err == nil {
			limit = min(limit, max(from+1, int64(binary.BigEndian.Uint64(base[:]))))
		}
	}
	return slices.DeleteFunc(list, func(t storage.AbortedTransaction) bool { return t.FirstOffset >= limit })
}

// readFailed converts a log error into a fetch result. The offset may have left the log since the view was taken; any other
// error is a disk error.
func (r *Replica) readFailed(p *storage.FetchPartition, v *View, err error) storage.FetchPartitionResult {
	return FailedFetch(p, r.readError(err), v.CurrentLeader())
}

// readError maps a log error to a code. A disk that fails as a whole takes the log directory offline.
func (r *Replica) readError(err error) errcode.Code {
	if errors.Is(err, log.ErrDamaged) {
		// Clients retry this code, by when the segment is repaired or another replica leads. The scrubber logs the damage.
		return errcode.KafkaStorageError
	}
	code := errcode.Of(err)
	switch code {
	case errcode.UnknownServerError:
		code = errcode.KafkaStorageError
	case errcode.KafkaStorageError:
	default:
		return code
	}
	r.env.Logger.Error("cannot read the log", "partition", r.String(), "error", err)
	if l := r.Log(); isDiskError(err, l.Dir()) {
		d := r.Dir()
		r.post(event{do: func() {
			if r.Dir() == d {
				r.fail(fmt.Errorf("read: %w", err))
			}
		}})
	}
	return code
}

// isDiskError reports whether an error comes from the file system. A missing file may simply have been deleted by retention, so
// it counts only if its directory is missing too.
func isDiskError(err error, dir string) bool {
	var path *fs.PathError
	var errno syscall.Errno
	if !errors.As(err, &path) && !errors.As(err, &errno) {
		return false
	}
	if errors.Is(err, fs.ErrNotExist) {
		_, err := os.Stat(dir)
		return err != nil
	}
	return !errors.Is(err, fs.ErrClosed)
}

// checkFollower checks that the fetcher is an assigned follower, in its current incarnation.
func (r *Replica) checkFollower(req *storage.FetchRequest, p *storage.FetchPartition, v *View) errcode.Code {
	if req.ReplicaID == r.env.Machine.Self || !slices.Contains(v.Replicas, req.ReplicaID) {
		if p.CurrentLeaderEpoch >= 0 {
			// The follower learned of its assignment before this leader did; it will retry.
			return errcode.UnknownLeaderEpoch
		}
		return errcode.NotLeaderOrFollower
	}
	if b, ok := r.env.Machine.Broker(req.ReplicaID); ok && req.ReplicaEpoch >= 0 && b.Epoch > req.ReplicaEpoch {
		return errcode.NotLeaderOrFollower
	}
	return errcode.None
}

// checkDivergence compares the reader's last epoch with the log: when the epoch ended before the reader's offset here, the
// reader has records that this log does not have.
func (r *Replica) checkDivergence(p *storage.FetchPartition, v *View, res *storage.FetchPartitionResult) errcode.Code {
	if p.LastFetchedEpoch < 0 {
		return errcode.None
	}
	isInLog := p.FetchOffset >= v.LogStart && p.FetchOffset <= v.LogEnd
	if p.LastFetchedEpoch == v.LastEpoch && isInLog {
		return errcode.None // the usual case: the newest epoch ends where the log does
	}
	end := r.Log().EndOffsetForEpoch(p.LastFetchedEpoch)
	if v.Leads() {
		end = r.Log().EndOffsetAsLeader(p.LastFetchedEpoch, v.LeaderEpoch)
	}
	if end.Epoch < 0 || end.EndOffset < 0 || p.FetchOffset < v.LogStart {
		return errcode.OffsetOutOfRange
	}
	if end.Epoch < p.LastFetchedEpoch || end.EndOffset < p.FetchOffset {
		res.Diverging = end
	}
	return errcode.None
}

// Position returns a follower's next fetch position.
func (r *Replica) Position(leaderEpoch int32, maxBytes int32) storage.FetchPartition {
	v := r.View()
	p := storage.FetchPartition{
		TopicID: r.key.TopicID, Partition: r.key.Partition,
		CurrentLeaderEpoch: leaderEpoch, FetchOffset: v.LogEnd, LastFetchedEpoch: v.lastFetchedEpoch(leaderEpoch),
		LogStartOffset: v.LogStart, MaxBytes: r.fetchBytes(maxBytes), HasConsumers: r.announceConsumers(),
	}
	if v.Mirror.IsMirror() {
		p.Truncations = v.Truncations
	}
	return p
}

// lastFetchedEpoch is -1 for a blank follower, which has nothing that its leader must check: it has no log, or only the start that
// this very leader has described. To any other leader, that start is a history like any other.
func (v *View) lastFetchedEpoch(leaderEpoch int32) int32 {
	if v.skippedTo == (storage.EpochEndOffset{Epoch: leaderEpoch, EndOffset: v.LogEnd}) {
		return -1
	}
	return v.LastEpoch
}

// isBlank is the leader's side of lastFetchedEpoch. A blank follower may begin at any offset.
func isBlank(p *storage.FetchPartition) bool { return p.LastFetchedEpoch < 0 }

// Report records a follower's fetch against the view that served it.
func (r *Replica) Report(req *storage.FetchRequest, p *storage.FetchPartition, v *View, at time.Time) {
	r.Fetched(partition.FollowerFetch{
		Replica: req.ReplicaID, BrokerEpoch: req.ReplicaEpoch, LeaderEpoch: v.LeaderEpoch,
		FetchOffset: p.FetchOffset, LogStart: p.LogStartOffset, LeaderEnd: v.LogEnd, At: at, Stalled: p.MaxBytes == 0,
	})
}
