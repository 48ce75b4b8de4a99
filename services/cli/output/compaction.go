package output

import "chancery.example/chancery.git/services/extensions/report"

// CompactionCells returns the dirty bytes, the age of the last round, how long it is overdue, the keyless records and the wait.
func CompactionCells(c report.RemoteCompaction) Row {
	overdue := ""
	if c.OverdueMs > 0 {
		overdue = Age(c.OverdueSeconds())
	}
	return Row{ByteCount(c.DirtyBytes), Since(c.LastRound()), overdue, c.KeylessRecords, c.Wait()}
}
