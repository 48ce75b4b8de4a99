package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// column is a figure as the tables show it.
type column struct {
	figure figure
	title  string
	// ranged adds the range of the rounds to their median.
	ranged bool
}

func columns() []column {
	return []column{
		{mibPerSecond, "MiB/s", true}, {requestsPerSecond, "requests/s", true}, {p50, "p50 ms", true}, {p99, "p99 ms", true},
		{p999, "p99.9 ms", true}, {cores, "cores", true},
		{cpuPerGiB, "CPU s/GiB", true}, {cpuPerRequest, "CPU µs/request", true}, {allocationsPerRequest, "allocations/request", true},
		{betweenMachines, "bytes between machines", true}, {nodeFetchesPerSecond, "fetches/s at the node", true},
		{rssMiB, "RSS MiB", false}, {privateMiB, "private MiB", false},
	}
}

// printTables prints a table for each work, in the order of the first round.
func printTables(out io.Writer, rows []row) {
	var works []string
	cells := map[string][]cell{}
	for _, r := range rows {
		if cells[r.work] == nil {
			works = append(works, r.work)
		}
		if !slices.Contains(cells[r.work], r.cell) {
			cells[r.work] = append(cells[r.work], r.cell)
		}
	}
	for _, work := range works {
		fmt.Fprintf(out, "\n%s\n", work)
		printTable(out, rows, cells[work])
	}
}

// printTable leaves out the columns that have only zeros or nothing.
func printTable(out io.Writer, rows []row, cells []cell) {
	shown := slices.DeleteFunc(columns(), func(col column) bool {
		return !slices.ContainsFunc(cells, func(c cell) bool { return summaryOf(rows, c, col.figure).most > 0 })
	})
	tw := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	defer tw.Flush()
	line := []string{"shape"}
	for _, col := range shown {
		line = append(line, col.title)
	}
	fmt.Fprintf(tw, "\t%s\trounds\t\n", strings.Join(line, "\t"))
	for _, c := range cells {
		name := c.shape
		rounds := 0
		if c.step == balancerStep {
			name = "  and its " + c.step
		} else if c.step != "" {
			name = "  of which " + c.step
		}
		line = []string{name}
		for _, col := range shown {
			s := summaryOf(rows, c, col.figure)
			rounds = max(rounds, s.rounds)
			if !col.ranged {
				s.rounds = min(s.rounds, 1)
			}
			line = append(line, s.String())
		}
		fmt.Fprintf(tw, "\t%s\t%d\t%s\n", strings.Join(line, "\t"), rounds, caveats(rows, c))
	}
}

// printRatios prints those ratios for which both sides were measured.
func printRatios(out io.Writer, ratios []ratio, rows []row) {
	tw := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	defer tw.Flush()
	heading := "\nratios, computed round by round\n\twhat\tmedian (range)\trounds\t\n"
	for _, r := range ratios {
		s := r.summary(rows)
		if s.rounds == 0 {
			continue
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\t%d\t%s\n", heading, r.name, s, s.rounds, caveats(rows, r.of, r.to))
		heading = ""
	}
}
