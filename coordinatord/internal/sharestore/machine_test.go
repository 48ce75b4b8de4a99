package sharestore

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine/machinetest"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	initOp    = kmsg.InitializeShareGroupState
	readOp    = kmsg.ReadShareGroupState
	writeOp   = kmsg.WriteShareGroupState
	deleteOp  = kmsg.DeleteShareGroupState
	summaryOp = kmsg.ReadShareGroupStateSummary
)

type state = sharestate.State

var topicID = uuid.UUID{7}

type shard struct {
	*machinetest.Player[Command, *Record, Reply]
	config Config
	image  *metadata.Image
	pruned int64
}

func newShard(t *testing.T) *shard {
	delta, err := metadata.Empty("c").Apply(1, 1, &metarecord.TopicRecord{Name: "t", TopicID: topicID},
		&metarecord.PartitionRecord{TopicID: topicID, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1})
	if err != nil {
		t.Fatal(err)
	}
	s := &shard{image: delta.Image()}
	s.config = Config{
		UpdatesPerSnapshot: 3, ColdSnapshotInterval: time.Hour, PruneInterval: time.Minute,
		Image: func() metadata.Reader { return s.image }, Prune: func(offset int64) { s.pruned = offset },
	}
	s.Player = machinetest.Start(t, New(s.config), time.Unix(1000, 0))
	return s
}

func request(op kmsg.Key, group string, st state) *Request {
	return &Request{op, sharestate.Key{Group: group, TopicIDPartition: kafka.TopicIDPartition{TopicID: topicID}}, st}
}

func (s *shard) do(op kmsg.Key, group string, st state) Reply {
	return machinetest.Reply[Reply](s.Player, s.Do(request(op, group, st)))
}

// reload replays what pruning has left.
func (s *shard) reload() {
	s.Log = s.Log[s.pruned:]
	s.pruned = 0
	m := New(s.config)
	s.Replay(Codec{}, m)
	s.Restart(m)
}

// want compares {state epoch, leader epoch, start offset, delivery complete count, batches}.
func (s *shard) want(what, group, want string) {
	s.T.Helper()
	if got := fmt.Sprint(s.do(summaryOp, group, state{}).State); got != want {
		s.T.Errorf("%s: state %s, want %s", what, got, want)
	}
}

func batch(first, last int64, st sharestate.DeliveryState, count int16) []sharestate.Batch {
	return []sharestate.Batch{{FirstOffset: first, LastOffset: last, State: st, DeliveryCount: count}}
}

func TestFencingAndLateWrites(t *testing.T) {
	s := newShard(t)
	want := "{0 0 -1 -1 []}"
	write := func(start int64, complete int32, b []sharestate.Batch) state {
		return state{StateEpoch: 2, LeaderEpoch: 4, StartOffset: start, DeliveryCompleteCount: complete, Batches: b}
	}
	for _, step := range []struct {
		name  string
		op    kmsg.Key
		state state
		code  errcode.Code
		after string // empty if unchanged
	}{
		{"read before initialization", readOp, state{}, errcode.InvalidRequest, ""},
		{"write before initialization", writeOp, state{}, errcode.InvalidRequest, ""},
		{"initialize", initOp, state{StateEpoch: 2, StartOffset: -1}, 0, "{2 0 -1 -1 []}"},
		{"a new leader reads", readOp, state{LeaderEpoch: 4}, 0, "{2 4 -1 -1 []}"},
		{"write", writeOp, write(5, 3, batch(7, 9, sharestate.Acknowledged, 2)), 0, "{2 4 5 3 [{7 9 2 2}]}"},
		{"repeated initialization", initOp, state{StateEpoch: 2, StartOffset: -1}, 0, ""},
		{"late write, same start", writeOp, write(5, 0, batch(7, 9, sharestate.Available, 1)), 0, ""},
		{"the start moves", writeOp, write(8, 2, nil), 0, "{2 4 8 2 [{8 9 2 2}]}"},
		{"late write, lower start", writeOp, write(5, 9, batch(5, 6, sharestate.Available, 1)), 0, ""},
		{"old leader reads", readOp, state{LeaderEpoch: 3}, errcode.FencedLeaderEpoch, ""},
		{"old leader writes", writeOp, state{StateEpoch: 2, LeaderEpoch: 3}, errcode.FencedLeaderEpoch, ""},
		{"negative leader epoch", readOp, state{LeaderEpoch: -1}, errcode.InvalidRequest, ""},
		{"descending batch", writeOp, write(8, 2, batch(9, 8, sharestate.Available, 1)), errcode.InvalidRequest, ""},
		{"reset", initOp, state{StateEpoch: 3, StartOffset: 1}, 0, "{3 4 1 0 []}"},
		{"write from before the reset", writeOp, write(9, 0, nil), errcode.FencedStateEpoch, ""},
		{"older reset", initOp, state{StateEpoch: 2}, errcode.FencedStateEpoch, ""},
		{"delete", deleteOp, state{}, 0, "{0 0 -1 -1 []}"},
		{"delete again", deleteOp, state{}, 0, ""},
	} {
		if got := errcode.Of(s.do(step.op, "g", step.state).Err); got != step.code {
			t.Errorf("%s: %s, want %s", step.name, got, step.code)
		}
		if step.after != "" {
			want = step.after
		}
		s.want(step.name, "g", want)
		s.reload()
		s.want(step.name+", reloaded", "g", want)
	}
}

func TestFailedAppendIsRolledBack(t *testing.T) {
	s := newShard(t)
	s.do(initOp, "g", state{})
	s.Manual = true
	s.Silent(s.Do(request(writeOp, "g", state{StartOffset: 9})))
	s.Silent(s.Do(request(readOp, "g", state{})))
	s.Do(request(initOp, "new", state{}))
	s.Fail(errcode.CoordinatorNotAvailable)
	s.want("written", "g", "{0 0 0 0 []}")
	s.want("initialized", "new", "{0 0 -1 -1 []}")
}

func TestSnapshotsAndPruning(t *testing.T) {
	s := newShard(t)
	for _, group := range []string{"deleted", "idle", "busy"} {
		s.do(initOp, group, state{StartOffset: 1})
	}
	s.do(deleteOp, "deleted", state{})
	for i := range int64(5) {
		s.do(writeOp, "busy", state{StartOffset: 1, Batches: batch(2+i, 2+i, sharestate.Acknowledged, 1)})
	}
	if got := s.Log[7]; got.Kind != sharestate.Snapshot || got.SnapshotEpoch != 1 {
		t.Errorf("the fourth write is %+v, want snapshot 1", got.Record)
	}
	s.After(time.Minute)
	if s.pruned != 1 {
		t.Errorf("pruned to %d, want 1, the idle key's snapshot", s.pruned)
	}
	s.After(24 * time.Hour)
	if s.pruned != 9 || len(s.Log) != 11 {
		t.Errorf("after an idle day the log is %d to %d, want 9 to 11: one more snapshot of each key", s.pruned, len(s.Log))
	}
	s.reload()
	s.want("pruned", "idle", "{0 0 1 0 []}")
	s.want("pruned", "busy", "{0 0 1 0 [{2 6 2 1}]}")
	s.want("pruned", "deleted", "{0 0 -1 -1 []}")
}

func TestDeletedTopicsAreCleaned(t *testing.T) {
	for name, notice := range map[string]func(*shard){
		"at once":       func(s *shard) { s.Do(TopicsDeleted{}) },
		"while unowned": func(s *shard) { s.reload(); s.After(time.Minute) },
	} {
		s := newShard(t)
		s.do(initOp, "g", state{})
		notice(s)
		if got := machinetest.Reply[Reply](s.Player, s.Do(Count{})).Partitions; got != 1 {
			t.Errorf("%s: %d share-partitions while the topic exists, want 1", name, got)
		}
		s.image = metadata.Empty("c")
		notice(s)
		if got := machinetest.Reply[Reply](s.Player, s.Do(Count{})).Partitions; got != 0 {
			t.Errorf("%s: %d share-partitions left, want 0", name, got)
		}
	}
}

func TestStateStaysSmallBehindAHeldRecord(t *testing.T) {
	s := newShard(t)
	s.do(initOp, "g", state{})
	const last = 3 * maxExactBatches
	for offset := int64(1); offset <= last; offset++ {
		s.do(writeOp, "g", state{Batches: batch(offset, offset, sharestate.Acknowledged, int16(1+offset%2))})
	}
	b := s.do(readOp, "g", state{}).Batches
	if len(b) > maxExactBatches || b[0].FirstOffset != 1 || b[len(b)-1].LastOffset != last {
		t.Errorf("%d batches from %v to %v, want at most %d from offset 1 to %d", len(b), b[0], b[len(b)-1], maxExactBatches, last)
	}
}

func TestASummarySkipsFinishedRecordsOnlyIfAsked(t *testing.T) {
	s := newShard(t)
	want := func(what, want string) {
		t.Helper()
		if got := fmt.Sprint(s.do(summaryOp, "g", state{LeaderEpoch: sharestate.PastFinished}).State); got != want {
			t.Errorf("%s: state %s, want %s", what, got, want)
		}
	}
	s.do(initOp, "g", state{})
	finished := append(batch(0, 1, sharestate.Acknowledged, 1), batch(2, 2, sharestate.Archived, 5)...)
	s.do(writeOp, "g", state{DeliveryCompleteCount: 4, Batches: append(finished, batch(4, 4, sharestate.Acknowledged, 1)...)})
	s.want("as Kafka has it", "g", "{0 0 0 4 [{0 1 2 1} {2 2 4 5} {4 4 2 1}]}")
	want("with a gap", "{0 0 3 1 [{4 4 2 1}]}")
	s.do(writeOp, "g", state{StartOffset: 3, DeliveryCompleteCount: 1, Batches: batch(3, 3, sharestate.Archiving, 1)})
	want("with a dead letter that is not written yet", "{0 0 3 1 [{3 3 3 1} {4 4 2 1}]}")
	s.do(writeOp, "g", state{StartOffset: 3, DeliveryCompleteCount: 2, Batches: batch(3, 3, sharestate.Archived, 1)})
	want("with all finished", "{0 0 5 0 []}")
}
