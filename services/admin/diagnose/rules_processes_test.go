package diagnose

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestTheCauseIsNamedWithItsRunbook(t *testing.T) {
	oneDown := []kafkaadmin.Node{{ID: 1}, {ID: 2, Fenced: true}}
	pauses := func(shares ...float64) (rows []report.Paused) {
		for i, share := range shares {
			rows = append(rows, report.Paused{Process: []string{"coordinator 1", "node 1", "node 2"}[i], WatchedSeconds: 2, PausedSeconds: 2 * share})
		}
		return rows
	}
	running := []report.Service{{Kind: coordinatorKind}, {Kind: "mirroring instance"}}
	var leaderless report.Copy
	leaderless.Number = 1
	leaderless.Error = "LEADER_NOT_AVAILABLE"
	leaderless.LagMs = 20_000
	copies := []kafkaadmin.Mirror{{Mirror: report.Mirror{
		Name: "t", Topic: mirror.Topic{State: mirror.Mirroring, Link: "old"}, Copies: []report.Copy{{}, leaderless},
	}}}
	for name, c := range map[string]struct {
		facts facts
		want  string
	}{
		"a node without replicas": {
			facts{reports: true, nodes: oneDown, processes: []report.Process{{Kind: report.NodeKind, ID: 2}}},
			`warning node-down .*node 2 is fenced.*process-down.md\n`,
		},
		"a drained node": {facts{reports: true, nodes: oneDown, processes: []report.Process{{Kind: report.NodeKind, ID: 2, Drain: report.Drained}}}, ``},
		"all nodes":      {facts{reports: true, nodes: oneDown[1:]}, `critical node-down .*no topic can be created.*process-down.md\n`},
		"tiering": {
			facts{services: []report.Service{{Kind: coordinatorKind}, {Kind: tieringKind, Fenced: true}}},
			`warning service-missing .*reads of old records fail.*process-down.md\n`,
		},
		"a voter": {
			facts{quorum: []kafkaadmin.QuorumMember{{ID: 1, Role: "leader", EndOffset: new(int64)}, {ID: 2, Role: "follower"}}},
			`warning voter-missing .*process-down.md\n`,
		},
		"the store": {
			facts{
				paths: []report.Path{{From: "tiering instance 1", To: report.ObjectStore, State: report.PathDown}},
				tiers: []report.TierState{{StoreUnavailable: true, Failure: "connection refused"}},
			},
			`(?s)warning link-down [^\n]*only in the store fail[^\n]*connection refused[^\n]*store-away.md\n.*`,
		},
		"a slow coordinator":       {facts{pauses: pauses(0.8, 0.1, 0)}, `warning slow-process .*coordinator 1 .*80%.*slow-node.md\n`},
		"a slow node":              {facts{pauses: pauses(0, 0.8, 0)}, `warning slow-node .*node 1 .*\n`},
		"a host that delays all":   {facts{pauses: pauses(0.8, 0.7, 0.6)}, ``},
		"a process that is busier": {facts{pauses: pauses(0.3, 0, 0)}, ``},
		"a source's partition without a leader": {
			facts{
				services:    running,
				mirrorLinks: []report.MirrorLink{{Link: mirror.Link{Name: "old"}, Error: "no leader", FailsInPart: true}},
				mirrors:     copies,
			},
			`warning link-failing The source answers.*not copied: t:1\].*\n`,
		},
		"the same, on a link that only copies records": {
			facts{Options: Options{OlderThan: time.Minute}, services: running, mirrorLinks: []report.MirrorLink{{Link: mirror.Link{Name: "old"}}}, mirrors: copies},
			`warning link-failing .*LEADER_NOT_AVAILABLE.*not copied: t:1\].*\n`,
		},
	} {
		got := ""
		for _, f := range judge(&c.facts) {
			got += fmt.Sprintln(f.Severity, f.Check, f.Cause, f.Proof, f.Runbook)
		}
		if !regexp.MustCompile("^" + c.want + "$").MatchString(got) {
			t.Errorf("%s: got\n%swant %s", name, got, c.want)
		}
	}
}

func TestARestartedProcessHasNoPauses(t *testing.T) {
	earlier := []report.Paused{{Process: "node 1", WatchedSeconds: 9, PausedSeconds: 1}, {Process: "node 2", WatchedSeconds: 9, PausedSeconds: 8}}
	later := []report.Paused{{Process: "node 1", WatchedSeconds: 11, PausedSeconds: 2}, {Process: "node 2", WatchedSeconds: 1}, {Process: "node 3", WatchedSeconds: 1}}
	if got, want := fmt.Sprint(pausesBetween(earlier, later)), "[{node 1 2 1}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
