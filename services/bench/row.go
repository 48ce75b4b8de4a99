package main

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// figure is one kind of number in a row.
type figure int

const (
	mibPerSecond figure = iota
	requestsPerSecond
	// Latencies are in milliseconds.
	p50
	p99
	p999
	// cores is the servers' CPU time for each second.
	cores
	// cpuPerGiB is in seconds, and cpuPerRequest in microseconds.
	cpuPerGiB
	cpuPerRequest
	// betweenMachines is the bytes that the servers send each other for each byte of the load.
	betweenMachines
	allocationsPerRequest
	nodeFetchesPerSecond
	rssMiB
	privateMiB
	// busyShare is the share of the machine's cores that the servers and the client used together.
	busyShare
	figureCount
)

// figures has NaN for what does not apply.
type figures [figureCount]float64

func noFigures() (f figures) {
	for i := range f {
		f[i] = math.NaN()
	}
	return f
}

// cell says what was measured. step is empty for the whole work.
type cell struct{ work, shape, step string }

// row is what one round measured.
type row struct {
	cell
	round   int
	figures figures
	// cold is set when the warm-up of a JVM reached its limit while the cost still fell.
	cold bool
}

// byRound returns a figure of a cell for the rounds that have it.
func byRound(rows []row, c cell, f figure) map[int]float64 {
	values := map[int]float64{}
	for _, r := range rows {
		if r.cell == c && !math.IsNaN(r.figures[f]) {
			values[r.round] = r.figures[f]
		}
	}
	return values
}

// summary is the median and the range of some rounds.
type summary struct {
	median, least, most float64
	rounds              int
}

func summarize(values []float64) summary {
	n := len(values)
	if n == 0 {
		return summary{}
	}
	values = slices.Sorted(slices.Values(values))
	return summary{(values[(n-1)/2] + values[n/2]) / 2, values[0], values[n-1], n}
}

func summaryOf(rows []row, c cell, f figure) summary {
	return summarize(slices.Collect(maps.Values(byRound(rows, c, f))))
}

// saturatedShare is from where a rate or a latency says more about the machine than about the servers. The kernel's own threads and the
// clusters that wait for their turn take part of the rest.
const saturatedShare = 0.85

// caveats says why the figures of some cells, or a ratio of them, need care.
func caveats(rows []row, cells ...cell) string {
	var notes []string
	if slices.ContainsFunc(cells, func(c cell) bool {
		return summaryOf(rows, cell{c.work, c.shape, ""}, busyShare).median >= saturatedShare
	}) {
		notes = append(notes, "saturated")
	}
	if slices.ContainsFunc(rows, func(r row) bool { return r.cold && slices.Contains(cells, r.cell) }) {
		notes = append(notes, "not warm; raise --jvm-warm-up")
	}
	return strings.Join(notes, ", ")
}

func (s summary) String() string {
	switch s.rounds {
	case 0:
		return ""
	case 1:
		return digits(s.median)
	}
	return digits(s.median) + " (" + digits(s.least) + " to " + digits(s.most) + ")"
}

// digits formats a number with three significant digits, or all that it has before the point.
func digits(v float64) string {
	if v == 0 {
		return "0"
	}
	return strconv.FormatFloat(v, 'f', max(0, 2-int(math.Floor(math.Log10(math.Abs(v))))), 64)
}
