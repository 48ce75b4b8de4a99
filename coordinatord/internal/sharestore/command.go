package sharestore

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

// Command is a *Request, TopicsDeleted or Count.
type Command interface{ command() }

// Request is one partition of a request of the five share state APIs.
type Request struct {
	Op kmsg.Key
	sharestate.Key
	sharestate.State
}

// TopicsDeleted deletes the state of all topics that the metadata no longer has, and of deleted tenants' groups.
type TopicsDeleted struct{}

// Count asks for Reply.Partitions.
type Count struct{}

func (Count) command()         {}
func (*Request) command()      {}
func (TopicsDeleted) command() {}

// Reply answers a Command.
type Reply struct {
	sharestate.State
	Err error
	// Superseded says that the partition's leader may still be serving a state that was reset or deleted.
	Superseded bool
	Partitions int
}

// Decide implements statemachine.Machine.
func (m *Machine) Decide(now time.Time, t statemachine.Ticket, command Command, out *effects) {
	switch c := command.(type) {
	case Count:
		out.AnswerNow(t, Reply{Partitions: len(m.committed)})
	case TopicsDeleted:
		m.dropDeletedTopics(out)
	case *Request:
		out.Answer(t, m.decide(now, c, out))
	}
}

// decide executes a request for one share-partition, and returns its reply. Even a read may write: the read of a new leader stores its
// epoch, which fences the writes of the former leader.
func (m *Machine) decide(now time.Time, q *Request, out *effects) Reply {
	p := m.latest[q.Key]
	registration := m.config.Image().Partition(q.TopicID, q.Partition)
	err := q.check(p)
	if err == nil && registration == nil {
		err = errcode.UnknownTopicOrPartition.Err()
	}
	if err != nil {
		return Reply{State: sharestate.State{DeliveryCompleteCount: sharestate.Unset}, Err: err}
	}
	switch q.Op {
	case kmsg.InitializeShareGroupState:
		initialize(now, q, p, registration.LeaderEpoch, out)
		return Reply{Superseded: p != nil}
	case kmsg.DeleteShareGroupState:
		if p != nil {
			out.Append(tombstone(q.Key))
		}
		return Reply{Superseded: true} // also without a state: this may be the retry of a deletion that the leader missed
	case kmsg.WriteShareGroupState:
		change := q.State
		change.LeaderEpoch = p.snapshot.LeaderEpoch // only a read raises it
		m.write(now, p, change, out)
		return Reply{}
	case kmsg.ReadShareGroupState:
		if q.LeaderEpoch != p.snapshot.LeaderEpoch {
			m.write(now, p, sharestate.State{LeaderEpoch: q.LeaderEpoch, StartOffset: sharestate.Unset, DeliveryCompleteCount: sharestate.Unset}, out)
		}
	}
	if p == nil {
		return Reply{State: sharestate.State{StartOffset: sharestate.Unset, DeliveryCompleteCount: sharestate.Unset}}
	}
	// A summary has no use for a leader epoch, so the lag report uses that field to ask for the first offset that is not finished.
	if q.Op == kmsg.ReadShareGroupStateSummary && q.LeaderEpoch == sharestate.PastFinished {
		return Reply{State: p.snapshot.SkipFinished()}
	}
	return Reply{State: p.snapshot.State}
}

// check validates the request against the key's state, nil if there is none. Fields that the API lacks are zero.
func (q *Request) check(p *partition) error {
	read := q.Op == kmsg.ReadShareGroupState
	write := q.Op == kmsg.WriteShareGroupState
	switch {
	case len(q.Group) > math.MaxInt16:
		return errcode.InvalidGroupId.Errorf("The group id has %d bytes; the limit is %d.", len(q.Group), math.MaxInt16)
	case q.Partition < 0:
		return errcode.InvalidRequest.Errorf("The partition id cannot be a negative number.")
	case (read || write) && q.LeaderEpoch < 0:
		return errcode.InvalidRequest.Errorf("The leader epoch cannot be a negative number.")
	case q.StateEpoch < 0:
		return errcode.InvalidRequest.Errorf("The state epoch cannot be a negative number.")
	case p == nil && read:
		return errcode.InvalidRequest.Errorf("Read operation on uninitialized share partition not allowed.")
	case p == nil && write:
		return errcode.InvalidRequest.Errorf("Write operation on uninitialized share partition not allowed.")
	case p == nil:
	case (read || write) && q.LeaderEpoch < p.snapshot.LeaderEpoch:
		return errcode.FencedLeaderEpoch.Err()
	case (write || q.Op == kmsg.InitializeShareGroupState) && q.StateEpoch < p.snapshot.StateEpoch:
		return errcode.FencedStateEpoch.Err()
	}
	for _, b := range q.Batches {
		if !b.Valid() {
			return errcode.InvalidRequest.Errorf("The state batch %+v needs ascending offsets, a state from 0 to 4 and no negative number.", b)
		}
	}
	return nil
}

// initialize writes a new snapshot that starts at the request's offset, and so drops the progress that p has. p is nil for a new
// share-partition.
func initialize(now time.Time, q *Request, p *partition, leaderEpoch int32, out *effects) {
	r := sharestate.Record{Key: q.Key, CreateTimestampMs: now.UnixMilli(), WriteTimestampMs: now.UnixMilli()}
	r.StateEpoch = q.StateEpoch
	r.StartOffset = q.StartOffset
	if q.StartOffset == sharestate.Unset {
		r.DeliveryCompleteCount = sharestate.Unset
	}
	if p != nil {
		old := &p.snapshot
		if q.StateEpoch == old.StateEpoch && (q.StartOffset == old.StartOffset || q.StartOffset == sharestate.Unset) {
			return // a retry must not undo the progress made since
		}
		r.SnapshotEpoch = old.SnapshotEpoch + 1
		r.LeaderEpoch = old.LeaderEpoch
	}
	if q.StartOffset > 0 {
		// Leaders take offsets beyond the end of the stored epoch for a sign of truncation, so say which epoch this one is from.
		r.LeaderEpoch = max(r.LeaderEpoch, leaderEpoch)
	}
	out.Append(&Record{Record: r})
}

// write stores a change of a share-partition, in which the start offset never goes back. Usually the record has only the change. After
// UpdatesPerSnapshot of those it is a snapshot of the whole state, so that the log before it can be pruned.
func (m *Machine) write(now time.Time, p *partition, change sharestate.State, out *effects) {
	r := p.snapshot
	switch {
	case change.StartOffset < r.StartOffset:
		change.StartOffset = r.StartOffset
		change.DeliveryCompleteCount = r.DeliveryCompleteCount
	case change.StartOffset == r.StartOffset:
		change.DeliveryCompleteCount = max(change.DeliveryCompleteCount, r.DeliveryCompleteCount)
	}
	if p.updates < m.config.UpdatesPerSnapshot {
		change.Batches = sharestate.Merge(nil, change.Batches, change.StartOffset)
		r.Kind = sharestate.Update
		r.State = change
	} else {
		r.State = updated(r.State, change)
		r.SnapshotEpoch++
		r.CreateTimestampMs = now.UnixMilli()
		r.WriteTimestampMs = now.UnixMilli()
	}
	out.Append(&Record{Record: r})
}
