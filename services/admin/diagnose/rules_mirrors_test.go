package diagnose

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestMirrorFindings(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	upToDate := report.Copy{EndOffset: 9, SourceEnd: 9}
	behind := report.Copy{EndOffset: 1, SourceEnd: 9, LagMs: 600_000, CatchUpMs: -1}
	catchingUp := behind
	failing := behind
	stopped := upToDate
	catchingUp.CatchUpMs = 90_000
	failing.Error = "the source refuses"
	stopped.Stop = &mirror.Stop{Reason: mirror.Diverged, Detail: "from offset 4"}
	for _, c := range []struct {
		what       string
		state      mirror.State
		copy       report.Copy
		grew       int64
		linkError  string
		noInstance bool
		want       string
	}{
		{what: "a mirror is up to date", state: mirror.Mirroring, copy: upToDate},
		{what: "it falls behind", state: mirror.Mirroring, copy: behind, want: "warning mirror-behind t: 8 records and 10m0s behind"},
		{what: "it catches up", state: mirror.Mirroring, copy: catchingUp, want: "info mirror-behind t: 8 records and 10m0s behind, about 1m30s to go"},
		{what: "it retries", state: mirror.Mirroring, copy: failing, want: "warning mirror-behind t: 8 records and 10m0s behind; the source refuses"},
		{what: "it has stopped", state: mirror.Mirroring, copy: stopped, want: "warning mirror-stopped t:0: from offset 4"},
		{what: "it lacks history", state: mirror.Mirroring, copy: report.Copy{Missing: 2}, want: "warning mirror-incomplete t:0: 2 offsets"},
		{what: "it was overtaken", state: mirror.Mirroring, copy: report.Copy{Skipped: 2}, want: "info mirror-gap t:0: 2 offsets, the last 16m40s ago"},
		{what: "it is paused", state: mirror.Paused, copy: behind, want: "info mirror-paused t: for 1m0s"},
		{what: "a promotion waits", state: mirror.Promoting, copy: upToDate, want: "critical promotion-waits t: for 1m0s it waits for a mirroring instance"},
		{what: "the source grows", state: mirror.Promoted, grew: 3, want: "critical source-grew t: 3 offsets since the promotion"},
		{what: "it is fenced", state: mirror.Fenced, want: "info topic-fenced t: for 1m0s"},
		{what: "the source is away", state: mirror.Mirroring, copy: upToDate, linkError: "refused", want: "warning source-unreachable old: the source has not answered this instance yet"},
		{what: "it is away after a failover", state: mirror.FailedOver, linkError: "refused", want: "info source-unreachable old: the source has not answered this instance yet"},
		{what: "no instance runs", state: mirror.Mirroring, copy: upToDate, noInstance: true, want: "warning no-mirroring old has no instance"},
	} {
		f := &facts{Options: Options{OlderThan: DefaultOlderThan}, now: now, services: []report.Service{{Kind: "coordinator"}}}
		if !c.noInstance {
			f.services = append(f.services, report.Service{Kind: "mirroring instance"})
		}
		f.mirrorLinks = []report.MirrorLink{{Link: mirror.Link{Name: "old"}, Error: c.linkError}}
		f.mirrors = []kafkaadmin.Mirror{kafkaadmin.SummarizeMirror(report.Mirror{
			Name: "t", Topic: mirror.Topic{State: c.state, Link: "old", SinceMs: now.UnixMilli() - 60_000}, SourceGrewBy: c.grew, Copies: []report.Copy{c.copy},
		})}
		var got []string
		for _, finding := range judge(f) {
			got = append(got, fmt.Sprint(finding.Severity, " ", finding.Check, " ", finding.Proof[0]))
		}
		if strings.Join(got, "\n") != c.want {
			t.Errorf("%s: got %q, want %q", c.what, got, c.want)
		}
	}
}

func TestOnlyAMirrorWithASourceIsToBeResynced(t *testing.T) {
	for reason, want := range map[mirror.Reason]string{mirror.Recreated: "mirrors resync", mirror.Deleted: "mirrors failover"} {
		var stopped report.Copy
		stopped.Stop = &mirror.Stop{Reason: reason}
		got := judge(&facts{mirrors: []kafkaadmin.Mirror{kafkaadmin.SummarizeMirror(report.Mirror{
			Name: "t", Topic: mirror.Topic{State: mirror.Mirroring, Link: "old"}, Copies: []report.Copy{stopped},
		})}})
		if len(got) != 1 || !strings.Contains(fmt.Sprint(got[0].Commands), want) {
			t.Errorf("%s: got %+v, want one finding that suggests %q", reason, got, want)
		}
	}
}

func TestGroupsWithStaleOffsetsAreNamed(t *testing.T) {
	f := &facts{Options: Options{OlderThan: DefaultOlderThan}, services: []report.Service{{Kind: "coordinator"}, {Kind: "mirroring instance"}}}
	f.mirrorLinks = []report.MirrorLink{{
		Link:        mirror.Link{Name: "old"},
		StaleGroups: []report.StaleGroup{{Group: "billing", BehindMs: 3_600_000}, {Group: "new", BehindMs: 5000, Never: true}},
	}}
	if got := judge(f); len(got) != 1 || got[0].Severity != Warning || fmt.Sprint(got[0].Proof) != "[billing: 1h0m0s behind]" {
		t.Errorf("got %+v, want one warning that names billing", got)
	}
}
