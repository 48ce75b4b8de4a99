package console

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/report"
)

func tiering(r *request) (*page, error) {
	result, err := report.Tiering.Get(r.Context(), r.kafka, report.Query{})
	if err != nil {
		return nil, err
	}
	type row = report.TierState
	rows := matching(r, result.Rows, func(s row) string { return s.Topic })
	slices.SortStableFunc(rows, byShownName(r, func(s row) string { return s.Topic }))
	var total row
	for _, s := range rows {
		total.RemoteBytes += s.RemoteBytes
		total.RemoteSegments += s.RemoteSegments
		total.CopyLagBytes += s.CopyLagBytes
	}
	return &page{Template: "tiering", Title: "Tiering", Data: fields{"Result": result, "Total": total, "Table": paginate(r, rows, orders[row]{
		"remote":  by(func(s row) int64 { return s.RemoteBytes }),
		"waiting": by(func(s row) int64 { return s.CopyLagBytes }),
	})}}, nil
}
