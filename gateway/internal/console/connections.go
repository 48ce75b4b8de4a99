package console

import (
	"strings"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/tenantname"
)

// maxConnections bounds the report; it keeps the busiest.
const maxConnections = 20_000

func connections(r *request) (*page, error) {
	result, err := report.Connections.Get(r.Context(), r.kafka, report.Query{Limit: maxConnections})
	if err != nil {
		return nil, err
	}
	type row = report.Connection
	rows := matching(r, result.Rows, func(c row) string {
		return strings.Join([]string{c.ClientID, r.spellings(tenantname.Principal(c.Principal)), c.Address, c.SoftwareName, c.SoftwareVersion, c.Listener}, " ")
	})
	var total report.Traffic
	for _, c := range rows {
		total.Add(c.Traffic)
	}
	return &page{Template: "connections", Title: "Connections", Data: fields{"Result": result, "Names": r.gatewayNames(), "Total": total, "Table": paginate(r, rows, orders[row]{
		"client":   by(func(c row) string { return c.ClientID }),
		"user":     by(func(c row) string { return tenantname.Principal(c.Principal).Show(r.tenants) }),
		"software": by(func(c row) string { return c.SoftwareName + " " + c.SoftwareVersion }),
		"in":       by(func(c row) float64 { return c.BytesInPerSecond }),
		"out":      by(func(c row) float64 { return c.BytesOutPerSecond }),
		"requests": by(func(c row) float64 { return c.RequestsPerSecond }),
		"latency":  by(func(c row) float64 { return c.MeanLatencyMs }),
	})}}, nil
}
