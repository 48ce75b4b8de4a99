package diagnose

import (
	"fmt"
	"regexp"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestSlowAndDemotedNodesAreNamed(t *testing.T) {
	slow := []report.AckWait{
		{Leader: 1, Follower: 3, Appends: 900, MeanWaitMs: 600, RoundTripMs: 0.5, SlowSeconds: 60},
		{Leader: 1, Follower: 2, Appends: 100, MeanWaitMs: 2},
		{Leader: 3, Follower: 1, Appends: 100, MeanWaitMs: 600},
	}
	waiting := report.Saturation{Resource: report.SlowNode, Instance: "node 3", Seconds: 60, Evidence: []string{"figures"}, HeaviestTenant: "acme"}
	for want, f := range map[string]*facts{
		`^warning Clients are waiting for node 3, which is much slower than the other nodes. \[900 .* 600ms .* 0.5 ms; .* 2.0 ms figures\] Stop or drain[^|]*\|$`: {
			ackWaits: slow, saturations: []report.Saturation{waiting},
		},
		`^warning .* a storage node, which is much slower.* operator[^|]*\|$`: {saturations: []report.Saturation{{Resource: report.SlowNode, Seconds: 60}}},

		`^$`: {ackWaits: []report.AckWait{{Leader: 1, Follower: 3, Appends: 900, MeanWaitMs: 600, RoundTripMs: 300}}},

		`^info .*node 2 leads 0.*undemote 2`: {processes: []report.Process{{Kind: report.NodeKind, ID: 2, Demoted: true}}},
	} {
		got := ""
		for _, found := range judge(f) {
			got += fmt.Sprintf("%s %s %s %s %s|", found.Severity, found.Cause, found.Proof, found.Next, found.Commands)
		}
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
