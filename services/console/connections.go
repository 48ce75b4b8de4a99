package console

import (
	"cmp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

const (
	// maxConnections bounds the report; it keeps the busiest.
	maxConnections = 20_000
	maxHolders     = 5
)

func connections(r *request) (*page, error) {
	result, err := report.Connections.Get(r.Context(), r.kafka, report.ClientsQuery{Query: report.Query{Limit: maxConnections}})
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
	data := fields{"Result": result, "Names": r.gatewayNames(), "Total": total, "Holders": mostConnections(rows)}
	data["Table"] = paginate(r, rows, orders[row]{
		"client":   by(func(c row) string { return c.ClientID }),
		"user":     by(func(c row) string { return tenantname.Principal(c.Principal).Show(r.tenants) }),
		"software": by(func(c row) string { return c.SoftwareName + " " + c.SoftwareVersion }),
		"in":       by(func(c row) float64 { return c.BytesInPerSecond }),
		"out":      by(func(c row) float64 { return c.BytesOutPerSecond }),
		"requests": by(func(c row) float64 { return c.RequestsPerSecond }),
		"latency":  by(func(c row) float64 { return c.MeanLatencyMs }),
	})
	return &page{Template: "connections", Title: "Connections", Data: data}, nil
}

// holder is the connections of one user from one host. An application that leaks clients often gives each an id of its own.
type holder struct {
	// Identity is that of the client id with the most of them.
	report.Identity
	Connections int
	OtherIDs    bool
}

func mostConnections(all []report.Connection) []holder {
	index := map[[2]string]int{}
	byID := map[[3]string]int{}
	var holders []holder
	for _, c := range all {
		key := [2]string{c.Principal, c.Host}
		if _, known := index[key]; !known {
			index[key] = len(holders)
			holders = append(holders, holder{Identity: c.Identity})
		}
		h := &holders[index[key]]
		h.Connections++
		h.OtherIDs = h.OtherIDs || c.ClientID != h.ClientID
		own := [3]string{c.Principal, c.Host, c.ClientID}
		byID[own]++
		if byID[own] > byID[[3]string{h.Principal, h.Host, h.ClientID}] {
			h.Identity = c.Identity
		}
	}
	slices.SortStableFunc(holders, func(a, b holder) int { return cmp.Compare(b.Connections, a.Connections) })
	return holders[:min(len(holders), maxHolders)]
}
