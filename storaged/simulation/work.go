package simulation

import (
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/partition"
	"chancery.example/chancery.git/storaged/internal/reconcile"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// State is what can be seen of a replica.
type State struct {
	Leads, Failed                   bool
	LeaderEpoch                     int32
	LogStart, HighWatermark, LogEnd int64
	LastStable                      int64
}

// State tells the state of a replica; false when the node has none.
func (n *Node) State(k kafka.TopicIDPartition) (State, bool) {
	r := n.replicas[k]
	if r == nil {
		return State{}, false
	}
	v := r.View()
	return State{
		Leads: v.Leads(), Failed: v.Failed, LeaderEpoch: v.LeaderEpoch,
		LogStart: v.LogStart, HighWatermark: v.HighWatermark, LogEnd: v.LogEnd, LastStable: v.LastStable,
	}, true
}

// Keys are the partitions that the node has replicas of.
func (n *Node) Keys() []kafka.TopicIDPartition {
	var out []kafka.TopicIDPartition
	for _, r := range n.sorted() {
		out = append(out, r.key)
	}
	return out
}

// Append writes a batch as a client would; done may be called much later, out of any other method. The reference is nil
// unless the relay has the batch too.
func (n *Node) Append(k kafka.TopicIDPartition, acks int16, batch []byte, reference *storage.Reference, done func(storage.PartitionAppendResult)) {
	n.append(&storage.AppendRequest{
		Acks: acks, WriterEpoch: storage.NoWriterEpoch, APIVersion: 12,
		Partitions: []storage.PartitionAppend{{TopicID: k.TopicID, Partition: k.Partition, Records: mem.BufferSlice{mem.SliceBuffer(batch)}, Reference: reference}},
	}, done)
}

func (n *Node) append(req *storage.AppendRequest, done func(storage.PartitionAppendResult)) {
	k := kafka.TopicIDPartition{TopicID: req.Partitions[0].TopicID, Partition: req.Partitions[0].Partition}
	op := replica.NewAppendOp(req, func(res *storage.AppendResult) {
		n.completed = append(n.completed, func() { done(res.Partitions[0]) })
	})
	r := n.replicas[k]
	if r == nil {
		op.Refuse(0, errcode.NotLeaderOrFollower, storage.NoLeader)
		n.complete()
		return
	}
	n.post(r, true, func() { r.Append(op, 0) })
}

// Fetch answers a fetch of one partition. The records are copied out.
func (n *Node) Fetch(req *storage.FetchRequest) storage.FetchPartitionResult {
	p := &req.Partitions[0]
	r := n.replicas[kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}]
	if r == nil {
		return replica.FailedFetch(p, errcode.NotLeaderOrFollower, storage.NoLeader)
	}
	at := n.o.Now()
	res, view := r.Read(req, p, int(p.MaxBytes), p.MaxBytes > 0)
	if res.Records.Len() > 0 {
		data, err := res.Records.ReadAll()
		res.Records.Release()
		if err != nil {
			return replica.FailedFetch(p, errcode.KafkaStorageError, storage.NoLeader)
		}
		res.Records = storage.Records{Buffers: mem.BufferSlice{mem.SliceBuffer(data)}}
	}
	if req.ReplicaID >= 0 && res.Error == errcode.None && res.Diverging == storage.NoDivergence {
		n.post(r, false, func() { r.Report(req, p, view, at) })
	}
	return res
}

// Copies returns the leader that a follower fetches from.
func (n *Node) Copies(k kafka.TopicIDPartition) (leader, leaderEpoch int32, ok bool) {
	r := n.replicas[k]
	if r == nil || r.from == nil {
		return -1, -1, false
	}
	return r.from.Leader, r.from.LeaderEpoch, true
}

// Position is the next fetch of a follower.
func (n *Node) Position(k kafka.TopicIDPartition, leaderEpoch, maxBytes int32) *storage.FetchRequest {
	return &storage.FetchRequest{
		ReplicaID: n.o.ID, ReplicaEpoch: n.epoch, MetadataOffset: n.newest.Offset(),
		Partitions: []storage.FetchPartition{n.replicas[k].Position(leaderEpoch, maxBytes)},
	}
}

// Take delivers a fetch response to a follower.
func (n *Node) Take(k kafka.TopicIDPartition, leaderEpoch int32, fetchOffset int64, res *storage.FetchPartitionResult) {
	r := n.replicas[k]
	if r == nil || !r.HasUpdates(res) || len(r.queued) > 0 {
		return
	}
	n.post(r, res.Records.Len() > 0, func() {
		r.TakeCopied(&replica.Copied{LeaderEpoch: leaderEpoch, FetchOffset: fetchOffset, Result: res, Done: func(errcode.Code) {}})
	})
}

// The positions of ListOffsets that a simulation asks for.
const (
	Latest   int64 = -1
	Earliest int64 = -2
)

// FindOffset answers ListOffsets.
func (n *Node) FindOffset(k kafka.TopicIDPartition, replicaID, leaderEpoch int32, position int64) (offset int64, code errcode.Code) {
	r := n.replicas[k]
	if r == nil {
		return -1, errcode.NotLeaderOrFollower
	}
	o := r.FindOffset(&storagev1.ListOffsetsRequest{ReplicaId: replicaID}, &storagev1.ListOffsetsPartition{
		TopicId: k.TopicID[:], Partition: k.Partition, CurrentLeaderEpoch: leaderEpoch, Timestamp: position,
	})
	n.settle(r)
	return o.Offset, o.Code
}

// Rejoin handles a follower's OFFSET_OUT_OF_RANGE. start and end are those of the leader's log.
func (n *Node) Rejoin(k kafka.TopicIDPartition, leaderEpoch int32, start, end int64) {
	if r := n.replicas[k]; r != nil {
		r.Rejoin(leaderEpoch, start, end)
		n.settle(r)
	}
}

// DeleteRecords moves the log start of a leader up; nobody waits for the followers.
func (n *Node) DeleteRecords(k kafka.TopicIDPartition, offset int64) errcode.Code {
	r := n.replicas[k]
	if r == nil {
		return errcode.NotLeaderOrFollower
	}
	if len(r.queued) > 0 {
		return errcode.RequestTimedOut // It must not overtake the metadata that waits for a hung disk.
	}
	result := make(chan replica.Deleted, 1)
	r.DeleteRecords(offset, false, result)
	n.settle(r)
	r.ForgetDelete(result)
	n.settle(r)
	select {
	case d := <-result:
		return d.Code
	default:
		return errcode.None
	}
}

func drain[T any](collected *T) (out T) {
	out, *collected = *collected, out
	return out
}

// TakeAsked returns what the replicas have asked for since the last call.
func (n *Node) TakeAsked() Asked { return drain(&n.asked) }

// Altered delivers the controller's answer to a proposal, which is nil if there was none.
func (n *Node) Altered(p Proposal, resp *kmsg.AlterPartitionResponse) {
	r := n.replicas[p.Key]
	switch {
	case r == nil:
		return
	case resp == nil:
		r.AlterFailed(p.AlterPartition, errcode.NetworkException)
	case resp.ErrorCode != 0:
		r.AlterFailed(p.AlterPartition, errcode.Code(resp.ErrorCode))
	case resp.Topics[0].Partitions[0].ErrorCode != 0:
		r.AlterFailed(p.AlterPartition, errcode.Code(resp.Topics[0].Partitions[0].ErrorCode))
	default:
		out := resp.Topics[0].Partitions[0]
		r.Altered(p.AlterPartition, partition.Altered{LeaderEpoch: out.LeaderEpoch, PartitionEpoch: out.PartitionEpoch, ISR: out.ISR})
	}
	n.settle(r)
}

// Tick looks for followers that lag.
func (n *Node) Tick() {
	for _, r := range n.sorted() {
		if r.View().Leads() && len(r.queued) == 0 {
			r.Tick()
			n.settle(r)
		}
	}
}

// Flush makes a log durable.
func (n *Node) Flush(k kafka.TopicIDPartition) {
	if r := n.replicas[k]; r != nil && r.dir >= 0 && !n.hangs(r) {
		r.Flush()
		n.settle(r)
	}
}

// Checkpoints returns the periodic checkpoints, and runs pending file deletions.
func (n *Node) Checkpoints() map[kafka.TopicIDPartition]Checkpoint {
	for _, f := range drain(&n.removals) {
		f()
	}
	if n.AppliedOffset() >= 0 { // Until the logs are open, those of the last run stay.
		n.o.Checkpoints = n.currentCheckpoints()
	}
	return n.o.Checkpoints
}

// currentCheckpoints returns the checkpoints as they would be now.
func (n *Node) currentCheckpoints() map[kafka.TopicIDPartition]Checkpoint {
	out := map[kafka.TopicIDPartition]Checkpoint{}
	for k, r := range n.replicas {
		if n.isOnline(r) {
			_, highWatermark := r.Log().Truncations()
			out[k] = Checkpoint{dir: r.dir, HighWatermark: highWatermark, RecoveryPoint: r.Log().RecoveryPoint(), LogStart: r.Log().LogStartOffset()}
		}
	}
	return out
}

// FailedDirectories are the directories that cannot be used any more.
func (n *Node) FailedDirectories() [][16]byte { return n.directories(true) }

// OnlineDirectories returns the directories that have not failed.
func (n *Node) OnlineDirectories() [][16]byte { return n.directories(false) }

func (n *Node) directories(failed bool) (ids [][16]byte) {
	for _, d := range n.o.Directories {
		if d.Failed == failed {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// ReadyNotices returns the offsets of the notices that the replicas were last ready for.
func (n *Node) ReadyNotices() (offsets []int64) {
	for _, r := range n.sorted() {
		if offset := r.ReadyNotice(); offset != 0 {
			offsets = append(offsets, offset)
		}
	}
	return offsets
}

// LogReports describes the logs that the controller needs to know about.
func (n *Node) LogReports() (logs []heartbeat.Log) {
	for _, r := range n.sorted() {
		if l, ok := r.ReportLog(n.base); ok {
			logs = append(logs, l)
		}
	}
	return logs
}

// Misplaced returns the directory of a replica, and whether it differs from the controller's record.
func (n *Node) Misplaced(k kafka.TopicIDPartition) (actual uuid.UUID, differs bool) {
	r := n.replicas[k]
	reg := n.base.Partition(k.TopicID, k.Partition)
	if reg == nil || !n.isOnline(r) {
		return actual, false
	}
	actual = n.o.Directories[r.dir].ID
	return actual, actual != reconcile.AssignedDir(reg, n.o.ID)
}

// Records are the batches of a replica's log from an offset on, as they are on disk.
func (n *Node) Records(k kafka.TopicIDPartition, from int64) ([]byte, error) {
	l := n.replicas[k].Log()
	var out []byte
	end := l.LogEndOffset()
	for from < end {
		records, err := l.Read(from, 1<<20, end, true)
		if err != nil {
			return nil, err
		}
		data, err := records.ReadAll()
		records.Release()
		if err != nil || len(data) == 0 {
			return out, err
		}
		out = append(out, data...)
		for it := recordbatch.Iterate(data); it.Next(); {
			from = it.Header().NextOffset()
		}
	}
	return out, nil
}

// Stop closes all logs in order and returns the last checkpoints.
func (n *Node) Stop() map[kafka.TopicIDPartition]Checkpoint {
	before := n.Checkpoints()
	for _, r := range n.sorted() {
		n.close(r, false)
		if c, ok := before[r.key]; ok && n.isOnline(r) {
			c.RecoveryPoint = r.Log().RecoveryPoint()
			c.LogStart = r.Log().LogStartOffset()
			before[r.key] = c
		}
	}
	return before
}

// Kill crashes the node: nothing more is written.
func (n *Node) Kill() {
	for _, r := range n.sorted() {
		r.GoOffline(nil)
		r.Do(func() {})
		if r.Log() != nil {
			r.Log().Abandon()
		}
	}
	n.completed = nil
}
