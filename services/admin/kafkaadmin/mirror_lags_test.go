package kafkaadmin

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestAnUnknownLagHasItsCause(t *testing.T) {
	level := report.Copy{EndOffset: 5, SourceEnd: 5}
	unreported := report.Copy{Instance: -1, EndOffset: -1, SourceEnd: -1}
	silent := report.Copy{Number: 1, EndOffset: 5, SourceEnd: 5, Outdated: true}
	failing := func(text string) report.Copy { return report.Copy{SourceEnd: 1, Outdated: true, Error: text} }
	for _, c := range []struct {
		state  mirror.State
		copies []report.Copy
		want   string
	}{
		{mirror.Mirroring, []report.Copy{level}, ""},
		{mirror.Paused, []report.Copy{level, unreported}, ""},
		{mirror.Promoted, []report.Copy{unreported}, ""},
		{mirror.FailedOver, []report.Copy{silent}, ""},
		{mirror.Paused, []report.Copy{silent}, "the lag of t:1 is unknown, because the source does not answer"},
		{mirror.Mirroring, []report.Copy{level, silent, silent}, "the lag of t:1 and 1 other partition is unknown, because the source does not answer"},
		{mirror.Promoting, []report.Copy{unreported}, "the lag of t:0 is unknown, because no mirroring instance has reported it"},
		{mirror.Mirroring, []report.Copy{failing("a"), failing("b"), failing("c"), failing("d"), silent}, "the lag of t:0 is unknown, because copying fails: a; " +
			"the lag of t:0 is unknown, because copying fails: b; the lag of t:0 is unknown, because copying fails: c; " +
			"the lag of 2 more partitions is unknown for other causes"},
	} {
		m := SummarizeMirror(report.Mirror{Name: "t", Topic: mirror.Topic{State: c.state}, Copies: c.copies})
		if got := strings.Join(UnknownLags([]Mirror{m}), "; "); got != c.want {
			t.Errorf("%s with %+v: got %q, want %q", c.state, c.copies, got, c.want)
		}
	}
}
