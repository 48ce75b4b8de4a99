package tieringadmin

import (
	"fmt"
	"io"

	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// printCompaction prints a table of the compacted partitions, if there are any.
func printCompaction(out io.Writer, all []tieringclient.PartitionStatus) {
	rows := [][]any{{"COMPACTED TOPIC", "PARTITION", "DIRTY BYTES", "SINCE LAST ROUND", "OVERDUE", "KEYLESS RECORDS", "WAITS FOR"}}
	for _, p := range all {
		if !p.Compaction.Enabled || p.Deleted {
			continue
		}
		row := []any{topicOf(p), p.Partition}
		for _, value := range output.CompactionCells(p.Compaction) {
			row = append(row, output.Cell(value))
		}
		rows = append(rows, row)
	}
	if len(rows) > 1 {
		fmt.Fprintln(out)
		_ = output.WriteColumns(out, rows)
	}
}
