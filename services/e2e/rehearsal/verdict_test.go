package rehearsal

import (
	"fmt"
	"strings"
	"text/tabwriter"
)

// outcome is how one check has ended.
type outcome struct {
	check, summary string
	err            error
}

func (o outcome) details() string {
	if o.err != nil {
		return strings.Join(strings.Fields(o.err.Error()), " ")
	}
	return o.summary
}

// expectedFailure is a known fault of the product, and how a check shows it.
type expectedFailure struct {
	check string
	// symptom is a part of the check's error. Any other error is not excused.
	symptom string
	fault   string
	// race is set if the fault depends on timing, so that the check may also pass.
	race bool
}

// verdict returns the table of the checks, and whether each has ended as it should.
func verdict(outcomes []outcome, expected []expectedFailure) (table string, passed bool) {
	passed = len(outcomes) > 0
	var rows []string
	for _, o := range outcomes {
		word, note, acceptable := grade(o, expected)
		passed = passed && acceptable
		rows = append(rows, fmt.Sprintf("%s\t%s\t%.300s", word, o.check, o.details()))
		if note != "" {
			rows = append(rows, "\t\t"+note)
		}
	}
	return align(rows), passed
}

func grade(o outcome, expected []expectedFailure) (word, note string, acceptable bool) {
	for _, e := range expected {
		if e.check != o.check {
			continue
		}
		if o.err == nil && !e.race {
			return "FIXED", "Remove this from the expected failures: " + e.fault, false
		}
		if o.err != nil && strings.Contains(o.err.Error(), e.symptom) {
			return "known", e.fault, true
		}
	}
	if o.err != nil {
		return "FAILED", "", false
	}
	return "ok", "", true
}

// align makes a table of rows whose cells are separated by tabs.
func align(rows []string) string {
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, strings.Join(rows, "\n"))
	w.Flush()
	return table.String()
}
