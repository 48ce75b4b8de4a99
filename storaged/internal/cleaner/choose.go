package cleaner

import (
	"time"

	"chancery.example/chancery.git/storaged/internal/log"
)

// candidate is a compacted log that is available for cleaning.
type candidate struct {
	target Target
	log    *log.Log
	bounds log.CleanBounds
	// tenantUsage is how much of the cleaner's time the log's tenant has had.
	tenantUsage time.Duration
}

// due reports whether a log must be cleaned: enough of it is dirty, or one of its records has waited for max.compaction.lag.ms.
func (c *candidate) due() bool {
	return c.overdue() || c.bounds.DirtyRatio() > c.bounds.Config.MinCleanableDirtyRatio
}

func (c *candidate) overdue() bool { return c.bounds.Overdue > 0 && c.bounds.CleanableBytes > 0 }

// choose picks the log to clean next, from the tenant that has had the least: the dirtiest overdue one, or else the dirtiest of those
// that are dirty enough. It returns nil when no log is due. survey summarizes all candidates.
func choose(candidates []candidate) (next *candidate, s survey) {
	for i := range candidates {
		c := &candidates[i]
		if c.bounds.TotalBytes() == 0 {
			continue
		}
		s.dirtiest = max(s.dirtiest, c.bounds.DirtyRatio())
		s.delay = max(s.delay, c.bounds.Overdue)
		if !c.due() {
			continue
		}
		if next == nil || c.before(next) {
			next = c
		}
	}
	return next, s
}

func (c *candidate) before(other *candidate) bool {
	if c.tenantUsage != other.tenantUsage {
		return c.tenantUsage < other.tenantUsage
	}
	if c.overdue() != other.overdue() {
		return c.overdue()
	}
	return c.bounds.DirtyRatio() > other.bounds.DirtyRatio()
}

// survey summarizes a scan of all logs.
type survey struct {
	// dirtiest is the largest dirty ratio, delay the longest time by which max.compaction.lag.ms has been exceeded.
	dirtiest float64
	delay    time.Duration
}
