package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"text/tabwriter"
	"time"
)

// row is one line of the table.
type row struct {
	shape, work string
	mbPerSec    float64
	reqPerSec   float64
	p50, p99    time.Duration
	cpuCores    float64
	cpuPerGiB   float64
	// cpuPerReq is in microseconds.
	cpuPerReq float64
	memory    usage
}

// medians turns the rows of all rounds into one for each shape and work, in the order of the first round.
func medians(rows []row) []row {
	type key struct{ shape, work string }
	var order []key
	rounds := map[key][]row{}
	for _, r := range rows {
		k := key{r.shape, r.work}
		if rounds[k] == nil {
			order = append(order, k)
		}
		rounds[k] = append(rounds[k], r)
	}
	var out []row
	for _, k := range order {
		of := func(figure func(row) float64) float64 { return median(rounds[k], figure) }
		out = append(out, row{
			shape: k.shape, work: k.work,
			mbPerSec: of(func(r row) float64 { return r.mbPerSec }), reqPerSec: of(func(r row) float64 { return r.reqPerSec }),
			p50: median(rounds[k], func(r row) time.Duration { return r.p50 }), p99: median(rounds[k], func(r row) time.Duration { return r.p99 }),
			cpuCores: of(func(r row) float64 { return r.cpuCores }), cpuPerGiB: of(func(r row) float64 { return r.cpuPerGiB }),
			cpuPerReq: of(func(r row) float64 { return r.cpuPerReq }),
			memory:    usage{rssMiB: of(func(r row) float64 { return r.memory.rssMiB }), privateMiB: of(func(r row) float64 { return r.memory.privateMiB })},
		})
	}
	return out
}

func median[T cmp.Ordered](rows []row, figure func(row) T) T {
	sorted := slices.SortedFunc(slices.Values(rows), func(a, b row) int { return cmp.Compare(figure(a), figure(b)) })
	return figure(sorted[len(sorted)/2])
}

func printTable(rows []row) {
	tw := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(tw, "shape\twork\tMB/s\trequests/s\tp50 ms\tp99 ms\tcores\tCPU s/GiB\tCPU µs/request\tRSS MiB\tprivate MiB\t")
	for _, r := range rows {
		fmt.Fprintf(tw, "%s\t%s\t%.1f\t%.0f\t%.2f\t%.2f\t%.2f\t%.2f\t%.1f\t%.0f\t%.0f\t\n", r.shape, r.work, r.mbPerSec, r.reqPerSec,
			float64(r.p50.Microseconds())/1000, float64(r.p99.Microseconds())/1000, r.cpuCores, r.cpuPerGiB, r.cpuPerReq, r.memory.rssMiB, r.memory.privateMiB)
	}
	tw.Flush()
}
