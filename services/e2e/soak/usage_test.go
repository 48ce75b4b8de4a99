package soak

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
)

// figure is something that must not grow: at the end it may be factor times its value at the beginning, plus slack.
type figure struct {
	process, name string
	factor, slack float64
}

// sample is the figures of one round.
type sample map[figure]float64

// scrape returns a process's metrics, each series by itself and each name summed over its labels.
func scrape(t *testing.T, p testkit.Process) map[string]float64 {
	page := testkit.Metrics(t, p.Addresses["admin"])
	metrics := map[string]float64{}
	for line := range strings.SplitSeq(page, "\n") {
		if value, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64); err == nil {
			metrics[line[:strings.IndexAny(line, "{ ")]] += value
			metrics[line[:strings.LastIndexByte(line, ' ')]] = value
		}
	}
	return metrics
}

// addClients adds the rate and the p99 of the records that each route has delivered in a window.
func (s sample) addClients(t *testing.T, latencies map[route][]time.Duration, window time.Duration) (summary string) {
	for _, r := range []route{direct, transactional, relayed, mirrored} {
		all := latencies[r]
		if len(all) == 0 {
			t.Fatalf("got no %s record in %s", r, window)
		}
		slices.Sort(all)
		perSecond, p99 := float64(len(all))/window.Seconds(), 1000*all[len(all)*99/100].Seconds()
		s[figure{string(r), "ms per 1000 records", 1.05, 0}], s[figure{string(r), "p99 ms", 1.5, 5}] = 1e6/perSecond, p99
		summary += fmt.Sprintf("%s %.0f/s, p99 %.1f ms; ", r, perSecond, p99)
	}
	return summary
}

func (s sample) addUsage(t *testing.T, process string, metrics map[string]float64) {
	for f, value := range (sample{
		{process, "resident MiB", 1.25, 16}: metrics["process_resident_memory_bytes"] / (1 << 20),
		{process, "open files", 1.2, 20}:    metrics["process_open_fds"],
		{process, "goroutines", 1.2, 20}:    metrics["go_goroutines"],
	}) {
		if s[f] = value; value == 0 {
			t.Fatalf("%s: got no metric for %s", process, f.name)
		}
	}
}

func (s sample) total(name string) (sum float64) {
	for f, value := range s {
		if f.name == name {
			sum += value
		}
	}
	return sum
}

// compare prints the medians of two sets of rounds, and fails for those that have grown.
func compare(t *testing.T, beginning, end []sample) {
	median := func(samples []sample, f figure) float64 {
		var values []float64
		for _, s := range samples {
			values = append(values, s[f])
		}
		slices.Sort(values)
		return values[len(values)/2]
	}
	t.Logf("%-14s %-20s %10s %10s", "", "", "beginning", "end")
	for _, f := range slices.SortedFunc(maps.Keys(end[0]), func(a, b figure) int { return strings.Compare(a.name+a.process, b.name+b.process) }) {
		before, after := median(beginning, f), median(end, f)
		t.Logf("%-14s %-20s %10.1f %10.1f", f.process, f.name, before, after)
		if limit := before*f.factor + f.slack; after > limit {
			t.Errorf("%s: got %s of %.1f at the end, want at most %.1f", f.process, f.name, after, limit)
		}
	}
}
