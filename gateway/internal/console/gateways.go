package console

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/lists"
	"chancery.example/chancery.git/services/kafka/report"
)

// maxLines is how many lines of a plot the style sheet can tell apart.
const maxLines = 8

// gatewayPlot has a line for each gateway.
type gatewayPlot struct {
	Title, Unit string
	// Columns is the JSON of the times, and of each gateway's values.
	Columns string
}

func gateways(r *request) (*page, error) {
	saturations := loadReport(r, report.Saturations, report.Query{})
	result, err := report.Gateways.Get(r.Context(), r.kafka, report.Query{History: true})
	r.loading.Wait()
	if err != nil {
		return nil, err
	}
	rows := matching(r, result.Rows, func(g report.Gateway) string { return strings.Join([]string{g.Name, g.Zone, g.Version, g.State}, " ") })
	measured := lists.Filter(rows, func(g report.Gateway) bool { return g.GatewayLoad != nil })
	plotted := busiest(measured)
	return &page{Template: "gateways", Title: "Gateways", Data: fields{
		"Rows": rows, "Missing": result.Missing, "Saturations": saturations,
		"Plotted": plotted, "Unplotted": len(measured) - len(plotted), "Plots": plotGateways(plotted, time.Now()),
	}}, nil
}

// busiest keeps the order, so that lines keep their colours from one update to the next.
func busiest(all []report.Gateway) []report.Gateway {
	ranked := slices.Clone(all)
	slices.SortStableFunc(ranked, func(a, b report.Gateway) int { return cmp.Compare(b.BusyRatio, a.BusyRatio) })
	ranked = ranked[:min(len(ranked), maxLines)]
	return lists.Filter(all, func(g report.Gateway) bool {
		return slices.ContainsFunc(ranked, func(busy report.Gateway) bool { return busy.ID == g.ID })
	})
}

// plotGateways ends each line with the current load, so that the legends agree with the table.
func plotGateways(all []report.Gateway, now time.Time) []gatewayPlot {
	if len(all) == 0 {
		return nil
	}
	// A gateway that did not run at a time has nil there, which breaks its line.
	loads := map[int64][]*report.GatewayLoad{}
	put := func(at time.Time, gateway int, l *report.GatewayLoad) {
		second := min(at.Unix(), now.Unix()) // Another host's clock may be ahead.
		if loads[second] == nil {
			loads[second] = make([]*report.GatewayLoad, len(all))
		}
		loads[second][gateway] = l
	}
	for i, g := range all {
		for _, s := range g.History {
			put(s.Time, i, &s.GatewayLoad)
		}
		put(now, i, g.GatewayLoad)
	}
	plot := func(title, unit string, valueOf func(*report.GatewayLoad) float64) gatewayPlot {
		columns := make([][]any, 1+len(all))
		for _, second := range slices.Sorted(maps.Keys(loads)) {
			columns[0] = append(columns[0], second)
			for i, l := range loads[second] {
				var value any
				if l != nil {
					value = math.Round(10*valueOf(l)) / 10
				}
				columns[1+i] = append(columns[1+i], value)
			}
		}
		text, _ := json.Marshal(columns) // The numbers came as JSON.
		return gatewayPlot{title, unit, string(text)}
	}
	return []gatewayPlot{
		plot("CPU", "%", func(l *report.GatewayLoad) float64 { return 100 * l.BusyRatio }),
		plot("Connections", "", func(l *report.GatewayLoad) float64 { return float64(l.Connections) }),
		plot("Traffic in", "bytes", func(l *report.GatewayLoad) float64 { return l.BytesInPerSecond }),
		plot("Traffic out", "bytes", func(l *report.GatewayLoad) float64 { return l.BytesOutPerSecond }),
		plot("Requests", "/s", func(l *report.GatewayLoad) float64 { return l.RequestsPerSecond }),
		plot("Memory", "size", func(l *report.GatewayLoad) float64 { return float64(l.MemoryBytes) }),
	}
}

func (r *request) gatewayNames() report.Names { return report.GetNames(r.Context(), r.kafka) }
