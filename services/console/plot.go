package console

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

// maxLines is how many lines of a plot the style sheet can tell apart.
const maxLines = 8

// plot is what the template of that name draws. Unit is one that console.js knows.
type plot struct {
	Title, Unit string
	Lines       []string
	// LegendBelow makes room for many lines, or for long names.
	LegendBelow bool

	// values has those of the lines by Unix time. A line breaks where it has nil.
	values map[int64][]*float64
}

func newPlot(title, unit string, lines ...string) *plot {
	return &plot{Title: title, Unit: unit, Lines: lines, values: map[int64][]*float64{}}
}

// include puts a time on the axis, and returns the lines' values there.
func (p *plot) include(t time.Time) []*float64 {
	if p.values[t.Unix()] == nil {
		p.values[t.Unix()] = make([]*float64, len(p.Lines))
	}
	return p.values[t.Unix()]
}

// at returns a line's value at a time, which begins as 0.
func (p *plot) at(t time.Time, line int) *float64 {
	values := p.include(t)
	if values[line] == nil {
		values[line] = new(float64)
	}
	return values[line]
}

// add takes a value for each line.
func (p *plot) add(t time.Time, values ...float64) {
	for line, value := range values {
		*p.at(t, line) += value
	}
}

// raise is add, but keeps the larger value.
func (p *plot) raise(t time.Time, values ...float64) {
	for line, value := range values {
		kept := p.at(t, line)
		*kept = max(*kept, value)
	}
}

// Columns returns the JSON of the times, and of each line's values; nothing if there are no times.
func (p *plot) Columns() (string, error) {
	if len(p.values) == 0 {
		return "", nil
	}
	columns := make([][]*float64, 1+len(p.Lines))
	for _, second := range slices.Sorted(maps.Keys(p.values)) {
		columns[0] = append(columns[0], new(float64(second)))
		for line, value := range p.values[second] {
			if value != nil {
				value = new(math.Round(*value*100) / 100)
			}
			columns[1+line] = append(columns[1+line], value)
		}
	}
	text, err := json.Marshal(columns)
	return string(text), err
}

func plotThroughput(samples []report.Sample) []*plot {
	bytes := newPlot("Throughput", "bytes", "In", "Out")
	records := newPlot("Records", "/s", "Produced")
	for _, s := range samples {
		bytes.add(s.Time, s.BytesInPerSecond, s.BytesOutPerSecond)
		records.add(s.Time, s.RecordsInPerSecond)
	}
	return []*plot{bytes, records}
}
