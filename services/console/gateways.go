package console

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

func gateways(r *request) (*page, error) {
	saturations := loadReport(r, report.Saturations, report.Query{})
	result, err := report.Gateways.Get(r.Context(), r.kafka, report.HistoryQuery{History: true})
	r.loading.Wait()
	if err != nil {
		return nil, err
	}
	rows := matching(r, result.Rows, func(g report.Gateway) string { return strings.Join([]string{g.Name, g.Zone, g.Version, g.State}, " ") })
	measured := lists.Filter(rows, func(g report.Gateway) bool { return g.GatewayLoad != nil })
	plotted := busiest(measured)
	return &page{Template: "gateways", Title: "Gateways", Data: fields{
		"Rows": rows, "Missing": result.Missing, "Saturations": saturations,
		"Unplotted": len(measured) - len(plotted), "Plots": plotGateways(plotted, time.Now()),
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
func plotGateways(all []report.Gateway, now time.Time) []*plot {
	if len(all) == 0 {
		return nil
	}
	names := lists.Map(all, func(g report.Gateway) string { return g.Name })
	// A value that is NaN leaves a gap in its line.
	each := func(title, unit string, valueOf func(*report.GatewayLoad) float64) *plot {
		p := newPlot(title, unit, names...)
		p.LegendBelow = true
		set := func(t time.Time, line int, l *report.GatewayLoad) {
			p.include(t)
			if value := valueOf(l); !math.IsNaN(value) {
				*p.at(t, line) = value
			}
		}
		for line, g := range all {
			for _, s := range g.History {
				if s.Time.Before(now) { // Another host's clock may be ahead.
					set(s.Time, line, &s.GatewayLoad)
				}
			}
			set(now, line, g.GatewayLoad)
		}
		return p
	}
	return []*plot{
		each("Busy", "%", func(l *report.GatewayLoad) float64 { return math.RoundToEven(100 * l.BusyRatio) }),
		each("Connections", "", func(l *report.GatewayLoad) float64 { return float64(l.Connections) }),
		each("Traffic in", "bytes", func(l *report.GatewayLoad) float64 { return l.BytesInPerSecond }),
		each("Traffic out", "bytes", func(l *report.GatewayLoad) float64 { return l.BytesOutPerSecond }),
		each("Produce latency, p99", "ms", produceP99Ms),
		each("Errors in responses", "/s", errorRate),
		each("Requests", "/s", func(l *report.GatewayLoad) float64 { return l.RequestsPerSecond }),
		each("Memory", "size", func(l *report.GatewayLoad) float64 { return float64(l.MemoryBytes) }),
	}
}

// produceP99Ms is NaN for a time without Produce requests.
func produceP99Ms(l *report.GatewayLoad) float64 {
	if l.ProduceP99Seconds == 0 {
		return math.NaN()
	}
	return 1000 * l.ProduceP99Seconds
}

func errorRate(l *report.GatewayLoad) (sum float64) {
	for _, rate := range l.ErrorsPerSecond {
		sum += rate
	}
	return sum
}

func (r *request) gatewayNames() report.Names { return report.GetNames(r.Context(), r.kafka) }
