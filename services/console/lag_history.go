package console

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

// lagPlots are the columns of two plots, as JSON.
type lagPlots struct {
	Records, Seconds string
	// SpanSeconds is the age of the oldest sample.
	SpanSeconds float64
}

// plotLag adds up a group's topics, and ends with the current lag if that is known. It returns nil if there is nothing to plot.
func plotLag(history []report.LagSeries, g kafkaadmin.Group, now time.Time) *lagPlots {
	sums := map[int64]report.LagSample{}
	intervalMs := int64(0)
	for _, series := range history {
		intervalMs = max(intervalMs, series.IntervalMs)
		for _, s := range series.Samples {
			sum := sums[s.TimeMs]
			sums[s.TimeMs] = report.LagSample{Records: sum.Records + s.Records, Seconds: max(sum.Seconds, s.Seconds)}
		}
	}
	if g.Lag != nil && g.LagSeconds != nil {
		sums[now.UnixMilli()] = report.LagSample{Records: *g.Lag, Seconds: float64(*g.LagSeconds)}
	}
	if len(sums) == 0 {
		return nil
	}
	var times, records, seconds []any
	order := slices.Sorted(maps.Keys(sums))
	for i, at := range order {
		// A null breaks the line where samples are missing.
		if i > 0 && at-order[i-1] >= 2*intervalMs {
			times = append(times, float64(order[i-1]+intervalMs)/1000)
			records = append(records, nil)
			seconds = append(seconds, nil)
		}
		times = append(times, float64(at)/1000)
		records = append(records, sums[at].Records)
		seconds = append(seconds, sums[at].Seconds)
	}
	columns := func(values []any) string {
		text, _ := json.Marshal([][]any{times, values}) // The numbers came as JSON.
		return string(text)
	}
	return &lagPlots{columns(records), columns(seconds), max(0, now.Sub(time.UnixMilli(order[0])).Seconds())}
}
