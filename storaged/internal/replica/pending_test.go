package replica

import (
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// outcomes records how appends were answered, by a name.
type outcomes map[string]errcode.Code

func (o outcomes) newAppend(name string) appendEvent {
	req := &storage.AppendRequest{Partitions: make([]storage.PartitionAppend, 1)}
	return appendEvent{op: NewAppendOp(req, func(r *storage.AppendResult) { o[name] = r.Partitions[0].Error })}
}

func (o outcomes) expect(t *testing.T, want outcomes) {
	t.Helper()
	if !maps.Equal(o, want) {
		t.Errorf("got the answers %v, want %v", o, want)
	}
	clear(o)
}

func TestADuplicateIsAcknowledgedWithItsOriginal(t *testing.T) {
	got := outcomes{}
	acks := pendingAcks{gauge: new(atomic.Int64)}
	acks.add(waitingAck{appendEvent: got.newAppend("original"), offset: 10})
	acks.add(waitingAck{appendEvent: got.newAppend("later"), offset: 20, since: time.Unix(7, 0)})
	acks.add(waitingAck{appendEvent: got.newAppend("duplicate"), offset: 10})
	if since := acks.waitingSince(10); since.Unix() != 7 {
		t.Errorf("a follower at 10 is awaited since %v, want the time of the later append", since)
	}
	acks.acknowledge(9)
	got.expect(t, nil)
	acks.acknowledge(10)
	got.expect(t, outcomes{"original": errcode.None, "duplicate": errcode.None})
	acks.end(func(p *storage.PartitionAppendResult) { p.Error = errcode.NotLeaderOrFollower })
	got.expect(t, outcomes{"later": errcode.NotLeaderOrFollower})
	if n := acks.gauge.Load(); n != 0 {
		t.Errorf("got %d waiting appends, want none", n)
	}
}

func TestEachDeletionIsAnsweredOnce(t *testing.T) {
	deletes := pendingDeletes{gauge: new(atomic.Int64)}
	answers := make(chan Deleted, 4)
	timedOut := make(chan Deleted, 4)
	deletes.add(waitingDelete{20, answers})
	deletes.add(waitingDelete{10, answers})
	deletes.add(waitingDelete{10, timedOut})
	deletes.forget(timedOut)
	deletes.finish(10)
	deletes.end(errcode.NotLeaderOrFollower)
	if len(answers) != 2 || len(timedOut) != 0 || deletes.gauge.Load() != 0 {
		t.Fatalf("got %d and %d answers, and %d deletions wait; want 2, 0 and 0", len(answers), len(timedOut), deletes.gauge.Load())
	}
	for _, want := range []Deleted{{LowWatermark: 10}, {Code: errcode.NotLeaderOrFollower, LowWatermark: -1}} {
		if got := <-answers; got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestAHigherEpochFencesWaitingAppends(t *testing.T) {
	const producerID = 7
	got := outcomes{}
	all := verifications{refusals: new(atomic.Int64)}
	arrive := func(name string, epoch int16) *verification {
		h := recordbatch.MarkerBatch(producerID, epoch, recordbatch.EndTxnMarker{}, 0)
		v := all.begin(h, addingVersion, time.Time{})
		v.waiting = append(v.waiting, got.newAppend(name))
		v.asked = true
		return v
	}
	arrive("old", 1)
	v := arrive("new", 2)
	got.expect(t, outcomes{"old": errcode.InvalidProducerEpoch})
	all.markerStaged(producerID)
	if !v.void {
		t.Error("the coordinator's answer still counts after a marker")
	}
	all.expire(time.Time{}.Add(2 * verificationKept))
	all.end(errcode.NotLeaderOrFollower, storage.NoLeader)
	got.expect(t, outcomes{"new": errcode.NotLeaderOrFollower})
}
