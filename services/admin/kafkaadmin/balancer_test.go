package kafkaadmin

import (
	"fmt"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/balance"
)

func TestReached(t *testing.T) {
	drain := balance.Change{Drain: []int32{4}}
	grow := balance.Change{Replicas: map[string]int{"t": 3}}
	fourth := func(state balance.NodeState, replicas int) balance.Plan {
		return balance.Plan{Nodes: []balance.NodeBalance{{ID: 1, Now: balance.Load{Replicas: 9}}, {ID: 4, State: state, Now: balance.Load{Replicas: replicas}}}}
	}
	for _, c := range []struct {
		change balance.Change
		status balance.Status
		want   string
	}{
		{drain, balance.Status{Plan: fourth(balance.NodeLeaving, 1)}, "false <nil>"},
		{drain, balance.Status{Plan: fourth(balance.NodeLeaving, 0), Asked: true}, "true <nil>"},
		{drain, balance.Status{}, "true <nil>"},
		{drain, balance.Status{Plan: fourth(balance.NodeActive, 1)}, "false node 4 is no longer leaving"},
		{drain, balance.Status{Plan: fourth(balance.NodeLeaving, 1), Mode: balance.Off}, "false balancer.mode is now off"},
		{grow, balance.Status{Targets: map[string]int{"t": 3}}, "false <nil>"},
		{grow, balance.Status{Targets: map[string]int{"other": 3}}, "true <nil>"},
		{grow, balance.Status{Targets: map[string]int{"t": 2}}, `false topic "t" is now to have 2`},
		{balance.Change{Balance: new(true)}, balance.Status{Asked: true}, "false <nil>"},
	} {
		if done, err := Reached(c.change, &c.status); !strings.HasPrefix(fmt.Sprint(done, " ", err), c.want) {
			t.Errorf("%+v with %+v: got %v, %v; want %s", c.change, c.status, done, err, c.want)
		}
	}
}

func TestMovesForADrain(t *testing.T) {
	status := balance.Status{
		Running: []balance.Running{{Move: balance.Move{Topic: "t", From: []int32{1, 4}, To: []int32{2, 4}, Bytes: 100}, BytesLeft: 10}},
		Plan: balance.Plan{Moves: []balance.Move{
			{Topic: "t", From: []int32{2, 4}, To: []int32{2, 3}, Bytes: 100},
			{Topic: "t", From: []int32{2, 3}, To: []int32{3, 2}, Waits: "balancer.mode is advise"},
			{Topic: "t", Partition: 1, From: []int32{1, 2}, To: []int32{1, 3}, Bytes: 100},
		}},
	}
	got := MovesFor(balance.Change{Drain: []int32{4}}, &status)
	if len(got) != 1 || fmt.Sprint(got[0].From, got[0].To, *got[0].BytesLeft) != "[1 4] [2 3] 110" {
		t.Errorf("got %+v, want only t:0, from [1 4] to [2 3] with 110 bytes", got)
	}
}
