package tieringadmin

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// printErasure prints for each table the time before which its deleted keys are gone, if there are tables.
func printErasure(out io.Writer, all []tieringclient.PartitionStatus) {
	compacted := lists.Filter(all, func(p tieringclient.PartitionStatus) bool { return p.Compaction.Enabled && !p.Deleted })
	if len(compacted) == 0 {
		return
	}
	tables := lists.Group(compacted, topicOf)
	rows := [][]any{{"TABLE", "KEYS ERASED IF DELETED BEFORE", "LATER ONES WAIT FOR"}}
	var notes []string
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		before, wait := erasureOf(tables[name])
		rows = append(rows, []any{name, before, wait})
		returnedMs := slices.Max(lists.Map(tables[name], func(p tieringclient.PartitionStatus) int64 { return p.Compaction.Erasure.ReturnedMs }))
		if returnedMs > 0 {
			notes = append(notes, fmt.Sprintf("%s: a restore or a loss may have undone deletions from before %s; delete those keys again\n",
				name, timeOf(returnedMs)))
		}
	}
	fmt.Fprintln(out)
	_ = output.WriteColumns(out, rows)
	for _, note := range notes {
		fmt.Fprint(out, note)
	}
}

// erasureOf returns the cells for a table, which is as far as its slowest partition. Nothing is known unless all have reported.
func erasureOf(partitions []tieringclient.PartitionStatus) (before, wait string) {
	reported := map[int32]bool{}
	count := 0
	for _, p := range partitions {
		if p.Compaction.Erasure.Partitions > 0 {
			reported[p.Partition] = true
		}
		count = max(count, p.Compaction.Erasure.Partitions)
	}
	if count == 0 || len(reported) < count {
		return "unknown", "all partitions to be reported by instances of this release"
	}
	slowest := slices.MinFunc(partitions, func(a, b tieringclient.PartitionStatus) int {
		return cmp.Compare(a.Compaction.Erasure.BeforeMs, b.Compaction.Erasure.BeforeMs)
	})
	erasure := slowest.Compaction.Erasure
	if erasure.WaitsFor != "" {
		wait = fmt.Sprintf("%s (partition %d)", erasure.WaitsFor, slowest.Partition)
	}
	if erasure.BeforeMs == 0 {
		return "unknown", wait
	}
	return timeOf(erasure.BeforeMs), wait
}

// timeOf rounds a time down to the second.
func timeOf(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
