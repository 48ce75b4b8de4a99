// Package soak runs a cluster of real processes for an hour under a paced, mixed load with rolling restarts, compaction, tiering,
// retention, balancing, the relay and a mirror. It verifies every record, and that the cluster is as fast and as small at the end as at
// the beginning.
//
// It must never know how a cluster works inside. `make soak` runs it; the test reads these environment variables:
//
//	CHANCERY_SOAK_DURATION  how long the load runs, at least 3m; the test is skipped when it is not set
//	CHANCERY_SOAK_RATE      records of 1 KiB per second and topic; 1000 when not set
package soak
