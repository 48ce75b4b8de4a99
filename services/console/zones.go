package console

import (
	"cmp"
	"slices"

	"chancery.example/chancery.git/services/extensions/report"
)

func zones(r *request) (*page, error) {
	result, err := report.CrossZone.Get(r.Context(), r.kafka, report.TopicsQuery{})
	if err != nil {
		return nil, err
	}
	type row = report.ZoneFlow
	rows := matching(r, result.Rows, func(f row) string { return f.Topic })
	var total float64
	var purposes []row
	for _, f := range rows {
		i := slices.IndexFunc(purposes, func(sum row) bool { return sum.Purpose == f.Purpose })
		if i < 0 {
			i = len(purposes)
			purposes = append(purposes, row{Purpose: f.Purpose})
		}
		purposes[i].BytesPerSecond += f.BytesPerSecond
		total += f.BytesPerSecond
	}
	slices.SortFunc(purposes, func(a, b row) int { return cmp.Compare(b.BytesPerSecond, a.BytesPerSecond) })
	return &page{Template: "zones", Title: "Zones", Data: fields{"Result": result, "Total": total, "Purposes": purposes, "Table": paginate(r, rows, orders[row]{
		"rate": by(func(f row) float64 { return f.BytesPerSecond }),
	})}}, nil
}

// purposeTitle words a purpose for people. One of a later release keeps its name.
func purposeTitle(p report.ZonePurpose) string {
	titles := map[report.ZonePurpose]string{
		report.ZoneProduce: "Producing", report.ZoneReplication: "Replication", report.ZoneConsume: "Consuming",
		report.ZoneShare: "Share groups", report.ZoneClient: "To consumers", report.ZoneCopy: "Uploads",
		report.ZoneColdRead: "Remote reads", report.ZoneMove: "Moves", report.ZoneRepair: "Repairs", report.ZoneInternal: "Internal",
	}
	return cmp.Or(titles[p], string(p))
}
