package reads

import (
	"testing"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// TestHistoryOfAnEarlierLeader: after an unclean election the segments behind an offset are others, though the offset itself is in
// both histories. What was learned of the earlier leader must not be read from.
func TestHistoryOfAnEarlierLeader(t *testing.T) {
	p := kafka.TopicIDPartition{TopicID: uuid.UUID{1}}
	segment := func(id byte, first, last int64) remotestate.Entry {
		return remotestate.Entry{State: remotelog.CopyFinished, Segment: &remotelog.Segment{
			Partition: p, ID: uuid.UUID{id}, StartOffset: first, EndOffset: last, LeaderEpochs: []kafka.EpochStart{{Epoch: 3, StartOffset: first}},
		}}
	}
	view := &remotestate.View{Partition: p, Segments: remotestate.SegmentsOf([]remotestate.Entry{segment(1, 0, 9), segment(2, 10, 19)})}
	var r histories
	r.learn(p, remotestate.Log{End: 30, LocalStart: 20, Epochs: []kafka.EpochStart{{Epoch: 3}}}, 3)
	asked := func(leaderEpoch int32) *history {
		return r.usable(p, view, leaderEpoch, func(h *history) bool { return h.holds(5, 3) })
	}
	if h := asked(3); h == nil || h.line.End != 20 {
		t.Fatalf("the history of the leader is %+v", h)
	}
	if h := asked(4); h != nil {
		t.Fatalf("a reader of leader epoch 4 reads in the history of epoch 3: %+v", h)
	}
	r.learn(p, remotestate.Log{End: 15, LocalStart: 10, Epochs: []kafka.EpochStart{{Epoch: 3}, {Epoch: 4, StartOffset: 12}}}, 4)
	if h := asked(4); h == nil || h.line.End != 12 {
		t.Fatalf("the history of the new leader is %+v", h)
	}
	// A slow answer of the earlier leader changes nothing.
	r.learn(p, remotestate.Log{End: 30, LocalStart: 20, Epochs: []kafka.EpochStart{{Epoch: 3}}}, 3)
	if h := asked(4); h == nil {
		t.Fatal("the history of the new leader was replaced by that of an earlier one")
	}
}

// TestLateReadsLeaveNothing: what a read has learned of a partition that is another's by then is forgotten like the rest.
func TestLateReadsLeaveNothing(t *testing.T) {
	var service Service
	ours := kafka.TopicIDPartition{Partition: 1}
	gone := kafka.TopicIDPartition{Partition: 2}
	managed := []passes.Job{{Partition: ours}}
	service.Follow(managed)
	service.Learn(ours, remotestate.Log{}, 0)
	service.Learn(gone, remotestate.Log{}, 0)
	service.Follow(managed)
	if got := service.histories.logs; len(got) != 1 || got[ours] == nil {
		t.Errorf("got the histories %v, want only that of %v", got, ours)
	}
}
