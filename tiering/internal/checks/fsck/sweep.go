package fsck

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

const (
	// sweepInterval is how often an instance looks for orphans.
	sweepInterval = 24 * time.Hour
	// SweepAge is their minimum age.
	SweepAge = 24 * time.Hour
	// firstSweep is the delay between startup and the first sweep.
	firstSweep = time.Hour
	// A sweep rests for sweepPause after sweepStep listed objects, and before each partition.
	sweepPause = 100 * time.Millisecond
	sweepStep  = 1000
)

// Sweep periodically deletes leftover objects and uploads, mostly those of an instance that was cut off during a copy. The continuous
// check cannot find them: it lists only the folders that the metadata knows.
func (s *Fsck) Sweep(ctx context.Context) {
	for pause := firstSweep; lifecycle.Sleep(ctx, pause) == nil; pause = sweepInterval {
		report, err := s.SweepOnce(ctx)
		if err != nil {
			s.deps.Logger.Warn("cannot sweep the store", "error", err)
		} else if n := len(report.Differences); n > 0 || len(report.Errors) > 0 {
			s.deps.Logger.Warn("the store and the metadata differed", "differences", n, "stale_uploads", report.StaleUploads, "errors", report.Errors)
		}
	}
}

// SweepOnce is one sweep.
func (s *Fsck) SweepOnce(ctx context.Context) (*tieringclient.CheckReport, error) {
	return s.runCheck(ctx, &check{deps: s.deps, sweeping: true, options: tieringclient.CheckOptions{Repair: true, OlderThan: SweepAge}})
}

// rest paces a sweep. A check that somebody waits for goes on at once.
func (c *check) rest(ctx context.Context) error {
	if !c.sweeping {
		return ctx.Err()
	}
	return lifecycle.Sleep(ctx, sweepPause)
}
