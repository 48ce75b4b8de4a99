package reports

import (
	"testing"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestWithoutAnAuthorizerOnlyALocalClientUsesCredentials(t *testing.T) {
	open := &mirror.Link{}
	withLogin := &mirror.Link{Credentials: "old"}
	for _, c := range []struct {
		viewer  Viewer
		link    *mirror.Link
		allowed bool
	}{{Viewer{}, withLogin, true}, {Viewer{Anybody: true}, open, true}, {Viewer{Anybody: true}, withLogin, false}, {Viewer{Tenant: "_t000000-"}, open, false}} {
		if err := c.viewer.MayChangeLink(c.link); (err == nil) != c.allowed {
			t.Errorf("%+v with %+v: got %v, want allowed to be %t", c.viewer, c.link, err, c.allowed)
		}
	}
}

func TestOfTwoCopiersTheLaterContactCounts(t *testing.T) {
	stop := mirror.Partition{Stop: &mirror.Stop{Reason: mirror.Diverged}}
	rows := []report.Mirror{{Name: "t", Topic: mirror.Topic{Link: "old"}, Copies: []report.Copy{{Partition: stop, Instance: -1}}}}
	addProgress(rows, []report.Mirror{
		{Name: "t", Copies: []report.Copy{{Instance: 2, ContactMs: 20}, {Number: 1, Instance: 2}}},
		{Name: "t", Copies: []report.Copy{{Instance: 1, ContactMs: 10}}},
		{Name: "hidden", Copies: []report.Copy{{Instance: 1}}},
	}, []report.MirrorLink{{Link: mirror.Link{Name: "old"}, Endings: []report.Ending{{Topic: "t", SourceGrewBy: 3}, {Topic: "hidden"}}}})
	if got := rows[0]; len(got.Copies) != 1 || got.Copies[0].Instance != 2 || got.Copies[0].Partition != stop || got.SourceGrewBy != 3 {
		t.Errorf("got %+v, want instance 2, the image's stop and the link's ending", got)
	}
}

func TestAPausedCopyIsOutdatedWhileItsLinkFails(t *testing.T) {
	for _, c := range []struct {
		linkError string
		state     mirror.State
		want      bool
	}{
		{"timed out", mirror.Paused, true},
		{"no right to read the groups", mirror.Mirroring, false},
		{"", mirror.Paused, false},
	} {
		rows := []report.Mirror{{Topic: mirror.Topic{Link: "old", State: c.state}, Copies: make([]report.Copy, 1)}}
		addProgress(rows, []report.Mirror{{Copies: []report.Copy{{EndOffset: 5, SourceEnd: 5}}}}, []report.MirrorLink{{Link: mirror.Link{Name: "old"}, Error: c.linkError}})
		if got := rows[0].Copies[0].Outdated; got != c.want {
			t.Errorf("%v with the link's error %q: got %t, want %t", c.state, c.linkError, got, c.want)
		}
	}
}

func TestAMirrorTellsWhetherItsFenceNeedsAnACL(t *testing.T) {
	for _, c := range []struct {
		link report.MirrorLink
		want bool
	}{{report.MirrorLink{}, false}, {report.MirrorLink{ContactMs: 1, SourceIsChancery: true}, false}, {report.MirrorLink{ContactMs: 1}, true}} {
		c.link.Name = "old"
		rows := []report.Mirror{{Name: "t", Topic: mirror.Topic{State: mirror.Mirroring, Link: "old"}}}
		addProgress(rows, nil, []report.MirrorLink{c.link})
		if rows[0].NeedsACL != c.want {
			t.Errorf("with the link %+v: got %t, want %t", c.link, rows[0].NeedsACL, c.want)
		}
	}
}
