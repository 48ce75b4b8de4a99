package diagnose

// checkRestoredBackup finds a cluster whose retention waits for the operator.
func checkRestoredBackup(f *facts, c *findings) {
	for _, restore := range f.backups {
		if restore.Confirmed {
			continue
		}
		c.add(Finding{
			Severity: Warning, Check: "restore-unconfirmed", Summary: "The restore of the metadata is not confirmed",
			Cause:    "The backup may have a shorter retention than the topics had last. No record expires meanwhile, so the disks fill.",
			Next:     "Check the retention that the first command lists, raise it where it is too short, and then confirm.",
			Commands: []string{"chancery recovery confirm", "chancery recovery confirm --execute"},
		}, "", "the metadata was restored from a backup")
	}
}
