package report

import (
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
)

func TestStandbys(t *testing.T) {
	const prefix, topic = "_t4k3x9q-", "_t4k3x9q-orders"
	now := time.UnixMilli(1_000_000)
	type facts struct {
		round Round
		state mirror.Tenant
		copy  Copy
	}
	for _, c := range []struct {
		edit             func(*facts)
		behindMs         int64
		pending, problem string
	}{
		{func(*facts) {}, 300, "", ""},
		{func(f *facts) { f.copy.LagMs = 9000 }, 9000, "has not caught up", ""},
		{func(f *facts) { f.copy.LagMs = -1 }, -1, "is not known", ""},
		{func(f *facts) { f.round.AgeMs = -1 }, -1, "has not read its source", ""},
		{func(f *facts) { f.round.Error = "no answer" }, 4000, "", ""},
		{func(f *facts) { f.round.Topics[0].Partitions = 2 }, 4000, "not here yet", ""},
		{func(f *facts) { f.round.Topics[0] = SourceTopic{Topic: topic, Skipped: "no leader", MayPass: true} }, 4000, "not here yet", ""},
		{func(f *facts) { f.round.Topics[0].Skipped = "no room" }, -1, "", "no room"},
		{func(f *facts) { f.copy.Stop = &mirror.Stop{Reason: mirror.Diverged} }, 300, "", "has stopped"},
		{func(f *facts) { f.copy.Missing = 5 }, 300, "", "oldest offsets"},
		{func(f *facts) { f.state.Trial = mirror.TrialOpen }, -1, "", "in a trial"},
		{func(f *facts) {
			f.state = mirror.Tenant{State: mirror.Mirroring, Link: "east", Trial: mirror.TrialOpen, CopiedMs: 940_000}
		}, 60_000, "", "in a trial"},
		{func(f *facts) {
			f.state.State = mirror.FailedOver
			f.round.Tenants[0].Skipped = "both clusters serve it"
		}, -1, "", "both clusters"},
	} {
		f := facts{state: mirror.Tenant{State: mirror.Mirroring, Link: "east"}, copy: Copy{LagMs: 300}, round: Round{
			Link: "east", AgeMs: 4000, Topics: []SourceTopic{{Topic: topic, Partitions: 1}}, Tenants: []SelectedTenant{{Name: "acme", Prefix: prefix}},
		}}
		c.edit(&f)
		mirrors := []Mirror{{Name: topic, Topic: *f.state.AsTopic(), Copies: []Copy{f.copy}}}
		all := Standbys([]Round{f.round}, []MirroredTenant{{Name: "acme", Prefix: prefix, Tenant: f.state}}, mirrors, now)
		says := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
		if len(all) != 1 || all[0].BehindMs != c.behindMs || !says(all[0].Pending, c.pending) || !says(all[0].Problem, c.problem) {
			t.Errorf("%+v: got %+v, want %d ms, %q pending and the problem %q", f, all, c.behindMs, c.pending, c.problem)
		}
	}
}
