package sharesession

import (
	"fmt"
	"math"
	"testing"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func keys(partitions ...int32) (out []kafka.TopicIDPartition) {
	for _, p := range partitions {
		out = append(out, kafka.TopicIDPartition{Partition: p})
	}
	return out
}

func TestEpochs(t *testing.T) {
	const (
		fetch, ack             = true, false
		invalid, missing, full = errcode.InvalidShareSessionEpoch, errcode.ShareSessionNotFound, errcode.ShareSessionLimitReached
	)
	type step struct {
		fetch bool
		conn  int
		epoch int32
		want  errcode.Code
	}
	for name, c := range map[string]struct {
		node          int32
		otherGateways bool
		steps         []step
	}{
		"one connection": {Unknown, false, []step{
			{ack, 0, 1, missing}, {fetch, 0, 1, missing}, {ack, 0, 0, invalid}, {fetch, 0, 0, 0}, {ack, 0, 1, 0}, {fetch, 0, 1, invalid},
			{fetch, 0, 3, invalid}, {fetch, 0, 2, 0}, {fetch, 0, 0, 0}, {fetch, 0, 1, 0}, {ack, 0, -1, 0}, {fetch, 0, -1, missing},
		}},
		"unknown nodes have a session each": {Unknown, false, []step{
			{fetch, 0, 0, 0}, {fetch, 0, 1, 0}, {fetch, 1, 0, 0}, {fetch, 0, 2, 0}, {fetch, 1, 1, 0}, {fetch, 2, 0, full}, {fetch, 1, 0, 0},
		}},
		"a known node has one session": {7, false, []step{{fetch, 0, 0, 0}, {ack, 1, 1, 0}, {fetch, 0, 1, invalid}, {fetch, 0, 2, 0}}},
		"second connection here":       {Unknown, false, []step{{fetch, 0, 0, 0}, {ack, 1, 1, 0}, {fetch, 0, 2, 0}, {fetch, 0, 2, invalid}}},
		"second connection elsewhere":  {Unknown, true, []step{{fetch, 0, 0, 0}, {fetch, 0, 50, invalid}, {fetch, 0, 3, 0}}},
		"session elsewhere":            {Unknown, true, []step{{ack, 0, 5, 0}, {fetch, 0, 6, missing}, {ack, 0, 7, missing}}},
	} {
		var cache Cache
		var conns [3]Conn
		for i, s := range c.steps {
			q := &Request{Conn: &conns[s.conn], Node: c.node, Epoch: s.epoch, OtherGateways: c.otherGateways}
			var ref Ref
			var err error
			if !s.fetch {
				_, err = cache.Acknowledge(q)
			} else {
				ref, _, err = cache.Fetch(q, keys(0), nil, 2)
				if err == nil {
					cache.Fetched(ref, nil, 2)
				}
			}
			if got := errcode.Of(err); got != s.want {
				t.Errorf("%s, step %d: %s, want %s", name, i, got, s.want)
			}
		}
	}
}

func TestEpochWrapsToOne(t *testing.T) {
	s := session{nextEpoch: math.MaxInt32}
	if !s.advance(&Request{Epoch: math.MaxInt32}) || s.nextEpoch != 1 {
		t.Errorf("next epoch %d, want 1", s.nextEpoch)
	}
}

func TestPartitionsTakeTurns(t *testing.T) {
	var cache Cache
	var conn Conn
	for epoch, step := range []struct {
		added, forgotten []kafka.TopicIDPartition
		want             string
	}{{keys(0, 1, 2, 1), nil, "[0 1 2]"}, {nil, nil, "[1 2 0]"}, {keys(9), keys(9, 8), "[2 0 1]"}, {nil, keys(0, 2), "[1]"}} {
		_, partitions, err := cache.Fetch(&Request{Conn: &conn, Epoch: int32(epoch)}, step.added, step.forgotten, 1)
		var got []int32
		for _, p := range partitions {
			got = append(got, p.Partition)
		}
		if fmt.Sprint(got) != step.want {
			t.Errorf("epoch %d: partitions %v, error %v; want %s", epoch, got, err, step.want)
		}
	}
}

func TestReopenedSessionOutlivesItsOldConnection(t *testing.T) {
	var cache Cache
	var old, current Conn
	first, partitions, _ := cache.Fetch(&Request{Conn: &old, Node: 7}, keys(0), nil, 1)
	cache.Fetched(first, partitions, 1)
	second, _, _ := cache.Fetch(&Request{Conn: &current, Node: 7}, keys(0), nil, 1)
	if got := cache.Disconnect(&old); len(got) != 0 {
		t.Errorf("the old connection closed %+v, want nothing", got)
	}
	if got := cache.Disconnect(&current); len(got) != 1 || got[0].ID != first.ID || fmt.Sprint(got[0].Release) != "[7]" {
		t.Errorf("closed %+v, want session %d with locks at node 7", got, first.ID)
	}
	if got := cache.Fetched(second, partitions, 1).Release; len(got) != 1 {
		t.Errorf("a fetch that ends after its session releases at %v, want node 7", got)
	}
	if sessions, partitions := cache.Size(); sessions != 0 || partitions != 0 {
		t.Errorf("%d sessions and %d partitions left, want none", sessions, partitions)
	}
}
