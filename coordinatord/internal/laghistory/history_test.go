package laghistory

import (
	"fmt"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

func group(name string, members int, records ...int64) report.GroupLag {
	g := report.GroupLag{Group: name, Members: members}
	for i, n := range records {
		t := report.TopicLag{Topic: fmt.Sprint("t", i), Backlog: report.Backlog{Records: n}}
		if n < 0 {
			t.Backlog = report.Backlog{Unknown: 1}
		}
		g.Topics = append(g.Topics, t)
	}
	return g
}

func minute(n int) time.Time { return time.Unix(int64(n)*60+7, 0) }

func TestOnlyTheLastSamplesAreKept(t *testing.T) {
	h := New(time.Minute, 10)
	h.Record(minute(0), []report.GroupLag{group("gone", 0, 1)})
	for i := 1; i < 1000; i++ {
		h.Record(minute(i), []report.GroupLag{group("g", 1, int64(i))})
	}
	samples := h.Of("g")[0].Samples
	if want := (report.LagSample{TimeMs: 640 * 60_000, Records: 640}); len(samples) != Samples || samples[0] != want || len(h.groups) != 1 {
		t.Errorf("got %d groups and %d samples from %v, want 1 and %d from %v", len(h.groups), len(samples), samples[0], Samples, want)
	}
}

func TestRecord(t *testing.T) {
	type groups = []report.GroupLag
	for name, c := range map[string]struct {
		rounds []groups
		want   string
	}{
		"an unknown topic leaves a gap in all": {[]groups{{group("a", 1, 1, 2)}, {group("a", 1, 3, -1)}, {group("a", 1, 5, 6)}}, "a[1 5] a[2 6] "},
		"a group that has moved away stays":    {[]groups{{group("a", 1, 1)}, {group("b", 0, 2)}}, "a[1] b[2] "},
		"until its place is needed":            {[]groups{{group("a", 1, 1)}, {group("b", 0, 2, 3)}}, "b[2] b[3] "},
		"members beat an idle group":           {[]groups{{group("a", 0, 1, 2)}, {group("a", 0, 1, 2), group("b", 1, 3)}}, "b[3] "},
		"a newcomer displaces no equal":        {[]groups{{group("b", 1, 1, 2)}, {group("a", 1, 9), group("b", 1, 3, 4)}}, "b[1 3] b[2 4] "},
		"a group is kept whole or not at all":  {[]groups{{group("a", 1, 1, 2, 3), group("b", 0, 4)}}, "b[4] "},
	} {
		h := New(time.Minute, 2)
		got := ""
		for i, round := range c.rounds {
			h.Record(minute(i), round)
		}
		for _, s := range append(h.Of("a"), h.Of("b")...) {
			var records []int64
			for _, sample := range s.Samples {
				records = append(records, sample.Records)
			}
			got += fmt.Sprintf("%s%v ", s.Group, records)
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
