package main

import (
	"math"
	"slices"
	"strings"
	"testing"
)

// rowsOf returns a row for each round, with one figure and the share of the machine that was busy.
func rowsOf(c cell, f figure, busy float64, values ...float64) (rows []row) {
	for round, v := range values {
		r := row{cell: c, round: round, figures: noFigures()}
		r.figures[f] = v
		r.figures[busyShare] = busy
		rows = append(rows, r)
	}
	return rows
}

func TestRatiosAreComputedRoundByRound(t *testing.T) {
	a := cell{work: "w", shape: "a"}
	b := cell{work: "w", shape: "b"}
	none := math.NaN()
	for _, c := range []struct {
		name       string
		of, to     []float64
		difference bool
		want       summary
	}{
		{"not the ratio of the medians, which is 1", []float64{2, 4, 9}, []float64{4, 1, 6}, false, summary{1.5, 0.5, 4, 3}},
		{"an even number of rounds", []float64{1, 2}, []float64{1, 1}, false, summary{1.5, 1, 2, 2}},
		{"rounds that one side lacks", []float64{none, 6, 8, 1}, []float64{1, 2, none}, false, summary{3, 3, 3, 1}},
		{"nothing to divide by", []float64{1}, []float64{0}, false, summary{}},
		{"a real zero", []float64{0}, []float64{2}, false, summary{0, 0, 0, 1}},
		{"a difference", []float64{1, 5, 3, 7}, []float64{2, 0, 1}, true, summary{2, -1, 5, 3}},
	} {
		rows := slices.Concat(rowsOf(a, p99, 0, c.of...), rowsOf(b, p99, 0, c.to...))
		if got := (ratio{figure: p99, of: a, to: b, difference: c.difference}).summary(rows); got != c.want {
			t.Errorf("%s: got %#v, want %#v", c.name, got, c.want)
		}
	}
}

func TestTablesHaveRangesAndCaveats(t *testing.T) {
	a := cell{work: "w", shape: "a"}
	b := cell{work: "w", shape: "b"}
	rows := slices.Concat(rowsOf(a, cores, 0.95, 1.5, 1.25, 1.75), rowsOf(b, cores, 0.5, 0.5, 0.25))
	rows[3].cold = true
	var out strings.Builder
	printTables(&out, rows)
	printRatios(&out, []ratio{{name: "a/b", figure: cores, of: a, to: b}, {name: "unmeasured", figure: p99, of: a, to: b}}, rows)
	want := "w shape cores rounds a 1.50 (1.25 to 1.75) 3 saturated b 0.375 (0.250 to 0.500) 2 not warm; raise --jvm-warm-up " +
		"ratios, computed round by round what median (range) rounds a/b 4.00 (3.00 to 5.00) 2 saturated, not warm; raise --jvm-warm-up"
	if got := strings.Join(strings.Fields(out.String()), " "); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestTheHeadlineMeasuresBothSidesOfEachRatioTogether(t *testing.T) {
	for _, r := range headlineRatios() {
		if !slices.ContainsFunc(headline(), func(trial trial) bool {
			has := func(c cell) bool {
				_, err := shapeNamed(c.shape)
				return err == nil && slices.Contains(trial.shapes, c.shape) && slices.ContainsFunc(trial.works, func(w work) bool { return w.name == c.work })
			}
			return has(r.of) && has(r.to)
		}) {
			t.Errorf("%s: no trial has both %v and %v", r.name, r.of, r.to)
		}
	}
}
