package kafkaadmin

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestSummarizeMirror(t *testing.T) {
	level := report.Copy{EndOffset: 5, SourceEnd: 5, CatchUpMs: -1}
	behind := report.Copy{EndOffset: 1, SourceEnd: 9, LagMs: 4000, CatchUpMs: 7000}
	unknown := report.Copy{EndOffset: -1, SourceEnd: -1, LagMs: -1, CatchUpMs: -1}
	// The source has been silent, so more may be missing than the offsets show.
	silent := report.Copy{EndOffset: 5, SourceEnd: 5, LagMs: 9000, Outdated: true}
	for _, c := range []struct {
		copies []report.Copy
		want   string
	}{
		{[]report.Copy{level, level}, "mirroring 0 0 0"},
		{[]report.Copy{level, behind, behind}, "catching-up 16 4 7"},
		{[]report.Copy{behind, unknown, level}, "unknown -1 -1 -1"},
		{[]report.Copy{silent}, "unknown -1 9 -1"},
	} {
		m := SummarizeMirror(report.Mirror{Topic: mirror.Topic{State: mirror.Mirroring}, Copies: c.copies})
		got := fmt.Sprint(m.Status(), " ", *cmp.Or(m.LagRecords, new(int64(-1))), *cmp.Or(m.LagSeconds, new(-1.0)), *cmp.Or(m.CatchUpSeconds, new(-1.0)))
		if got != c.want {
			t.Errorf("%+v: got %q, want %q", c.copies, got, c.want)
		}
	}
}

func TestPlanResync(t *testing.T) {
	compared := func(common, sourceStart int64) report.Comparison {
		return report.Comparison{StartOffset: 2, EndOffset: 10, CommonOffset: common, SourceStart: sourceStart, SourceEnd: 30}
	}
	for _, c := range []struct {
		reason     mirror.Reason
		comparison report.Comparison
		recreate   bool
		// want has each repair's partition, remedy, dropped range, skipped and copied offsets, and then the first change's cut and start.
		want string
	}{
		{mirror.Diverged, compared(6, 0), false, "0 truncate 6-10 0 24; cut 6, start 0"},
		{mirror.Diverged, compared(6, 8), false, "0 truncate 2-10 2 22; cut 6, start 8"},
		{mirror.Overtaken, compared(10, 20), false, "0 skip 2-10 10 10; cut -1, start 20"},
		{mirror.Overtaken, report.Comparison{EndOffset: 4, CommonOffset: 4, SourceStart: 6, KeepsOlder: true}, false, "0 skip 4-4 2 0; cut -1, start 6"},
		{mirror.Unreadable, compared(10, 0), false, "0 continue 10-10 0 20; cut -1, start 0"},
		{mirror.Compacted, compared(10, 0), false, "0 recreate 2-10 0 30; 1 recreate 2-10 0 30"},
		{mirror.Overtaken, compared(10, 20), true, "0 recreate 2-10 0 10; 1 recreate 2-10 0 30"},
		{mirror.Diverged, report.Comparison{EndOffset: 10, Unrelated: "other"}, false, "0 recreate 0-10 0 0; 1 recreate 2-10 0 30"},
		{mirror.Deleted, report.Comparison{Error: "gone"}, false, "partition 0 cannot be compared with the source: gone"},
	} {
		m := Mirror{Mirror: report.Mirror{Copies: []report.Copy{{Partition: mirror.Partition{Stop: &mirror.Stop{Reason: c.reason}}}, {Number: 1}}}}
		running := compared(10, 0)
		running.Partition = 1
		plan, err := planResync(&m, []report.Comparison{c.comparison, running}, c.recreate)
		var got []string
		for _, r := range plan.Repairs {
			got = append(got, fmt.Sprintf("%d %s %d-%d %d %d", r.Partition, r.Remedy, r.DropFrom, r.DropTo, r.Skipped, r.ToCopy))
		}
		for _, p := range plan.Change.Partitions {
			got = append(got, fmt.Sprintf("cut %d, start %d", *cmp.Or(p.CutOffset, new(int64(-1))), p.StartOffset))
		}
		if err != nil {
			got = append(got, err.Error())
		}
		if strings.Join(got, "; ") != c.want || plan.Change.Recreate != strings.Contains(c.want, "recreate") {
			t.Errorf("%s: got %q, recreating %v; want %q", c.reason, got, plan.Change.Recreate, c.want)
		}
	}
}

func TestPlanReverse(t *testing.T) {
	for _, c := range []struct {
		report.Comparison
		want string
	}{
		{report.Comparison{EndOffset: 100, SourceStart: 120}, "cut 100, start 120, copy 30, saves false from 100, keeps false false"},
		{report.Comparison{EndOffset: 110, SourceStart: 120}, "cut 100, start 120, copy 30, saves true from 100, keeps false false"},
		{report.Comparison{StartOffset: 60, EndOffset: 100}, "cut 100, start 0, copy 50, saves false from 100, keeps false false"},
		{report.Comparison{EndOffset: 110, CopyFrom: new(int64(80))}, "cut 80, start 0, copy 70, saves true from 100, keeps false false"},
		{report.Comparison{SourceRetention: []string{"retention.ms"}}, "cut 100, start 0, copy 50, saves false from 100, keeps true false"},
		{report.Comparison{SourceRetention: []string{"cleanup.policy"}}, "cut 100, start 0, copy 50, saves false from 100, keeps true true"},
	} {
		c.CommonOffset = 100
		c.SourceEnd = 150
		plan, err := planReverse("t", "l", []report.Comparison{c.Comparison})
		if err != nil {
			t.Fatal(err)
		}
		r := plan.Repairs[0]
		p := plan.Change.Partitions[0]
		got := fmt.Sprintf("cut %d, start %d, copy %d, saves %v from %d, keeps %v %v",
			*p.CutOffset, p.StartOffset, r.ToCopy, r.LosesAny(), r.LostFrom(), plan.Change.KeepHistory, plan.Change.KeepPolicy)
		if p.Recopy != (c.CopyFrom != nil) {
			t.Errorf("%s: got %v for waiting for all replicas, want that only below the fork", got, p.Recopy)
		}
		if lost, _ := r.Loses(99, -1, false); got != c.want || lost {
			t.Errorf("got %q, losing offset 99: %v; want %q", got, lost, c.want)
		}
	}
}

func TestAVerificationOutlastsItsLogins(t *testing.T) {
	v := verification{totals: []report.Check{{}}}
	var got []bool
	for _, offset := range []int64{0, 0, 0, 5, 5, 5, 5, 5} {
		got = append(got, v.isWorthRepeating([]report.Check{{Position: report.Position{Offset: offset, EndOffset: min(offset*2, 10)}}}))
	}
	if want := "[true true true true true true true false]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestComparisonsOutlastTheirLogins(t *testing.T) {
	late := report.Comparison{Partition: 1, Error: "context deadline exceeded", TimedOut: true}
	rows := []report.Comparison{{Error: report.NotCompared}, late, {Partition: 2, Error: "refused"}}
	var asked []int
	err := completeComparisons(rows, func(left []report.Position) ([]report.Comparison, error) {
		asked = append(asked, len(left))
		if len(asked) == 2 {
			return []report.Comparison{{}, late}, nil
		}
		return []report.Comparison{late}, nil
	})
	if want := "[2 2 1 1 1]"; err != nil || fmt.Sprint(asked) != want || rows[0].Error != "" || rows[1].Error != late.Error {
		t.Errorf("got %v, the rows %+v and questions for %v partitions, want %s", err, rows, asked, want)
	}
}
