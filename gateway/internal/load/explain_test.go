package load

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestACrowdedHostIsNamedAsTheCause(t *testing.T) {
	for cpu, want := range map[report.CPU]bool{
		{UsedCores: 0.12, LimitCores: 2, WaitingCores: 1.85, BusyRatio: 1}:  true,
		{UsedCores: 0.5, LimitCores: 0.5, WaitingCores: 1, BusyRatio: 1}:    false,
		{UsedCores: 0.12, LimitCores: 2, WaitingCores: 0.2, BusyRatio: 0.2}: false,
	} {
		if got := cpuText("gateway a", cpu); strings.Contains(got, "other processes") != want {
			t.Errorf("got %q, want other processes to be named: %t", got, want)
		}
	}
}

func TestWaitsForOneNodeAreNoOverload(t *testing.T) {
	delays := []Delay{
		{Kind: Appends, Node: 1, Slow: Stages{Total: 0.3, Followers: 0.29}},
		{Kind: Appends, Node: 2, Slow: Stages{Total: 0.3, Followers: 0.29}},
		{Kind: Appends, Node: 3, Slow: Stages{Total: 0.3}},
	}
	for want, wait := range map[string]report.AckWait{
		"slow-node node 3; ": {RoundTripMs: 1, SlowSeconds: 30},
		"":                   {RoundTripMs: 150},
		"followers node 1; followers node 2; storage-link node 3; ": {RoundTripMs: 1},
	} {
		facts := Facts{Delays: delays}
		for _, leader := range []int32{1, 2} {
			wait.Leader = leader
			wait.Follower = 3
			wait.Appends = 100
			facts.Nodes = append(facts.Nodes, report.InstanceLoad{ID: leader, AckWaits: []report.AckWait{wait}})
		}
		got := ""
		for _, c := range Explain(facts) {
			got += string(c.Resource) + " " + c.Instance + "; "
		}
		if got != want {
			t.Errorf("%+v: got %q, want %q", wait, got, want)
		}
	}
}

func TestABusyLeaderIsNotBlamedForItsSlowFollower(t *testing.T) {
	waits := []report.AckWait{{Leader: 1, Follower: 3, Appends: 100, SlowSeconds: 30}}
	causes := Explain(Facts{
		Delays: []Delay{{Kind: Appends, Node: 1, Slow: Stages{Total: 0.3, Followers: 0.29}}},
		Nodes:  []report.InstanceLoad{{ID: 1, CPU: report.CPU{BusyRatio: 1}, AckWaits: waits}},
	})
	if len(causes) != 1 || causes[0].Instance != "node 3" {
		t.Errorf("got %+v, want only node 3", causes)
	}
}
