package console

import (
	"cmp"
	"slices"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/report"
)

func recoveryPoints(r *request) (*page, error) {
	data := fields{}
	result, err := report.Restorable.Get(r.Context(), r.kafka, report.Query{})
	if err != nil && errcode.Of(err) != errcode.PolicyViolation { // That one says that points are off.
		return nil, err
	}
	// Only the operator may see the state of the points.
	if state, err := report.Recovery.Get(r.Context(), r.kafka, report.Query{}); err == nil && len(state.Rows) > 0 {
		data["State"] = &state.Rows[0]
	}
	type row = report.RestorableTopic
	rows := matching(r, result.Rows, func(t row) string { return t.Topic })
	slices.SortStableFunc(rows, byShownName(r, func(t row) string { return t.Topic }))
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(a.State, b.State) }) // Deleted topics come first.
	data["Result"], data["Table"] = result, paginate(r, rows, orders[row]{})
	return &page{Template: "recovery", Title: "Recovery", Data: data}, nil
}
