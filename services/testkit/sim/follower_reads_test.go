package sim

import "testing"

// TestFollowerReads plays the seeds of TestSeeds with consumers that change between the leader and its in-sync followers.
func TestFollowerReads(t *testing.T) {
	first := number(t, "CHANCERY_SIM_SEED", 1)
	count := number(t, "CHANCERY_SIM_SEEDS", 12)
	o := Options{Events: eventsPerSeed, FollowerReads: true}
	if count == 1 {
		o.Trace = traceFile(t)
	}
	reads := 0
	refusals := 0
	for i, p := range play(first, count, o) {
		if p.err != nil {
			t.Errorf("seed %d: %v", first+uint64(i), p.err)
		}
		reads += p.report.FollowerReads
		refusals += p.report.FollowerRefusals
	}
	t.Logf("followers have returned records %d times, and an error %d times", reads, refusals)
	if reads == 0 || count > 10 && refusals == 0 {
		t.Error("want both to have happened")
	}
}

// In this seed, a directory breaks before an index in it is repaired.
func TestRepairOnABrokenDisk(t *testing.T) {
	if _, err := Run(Options{Seed: 126792045, Events: eventsPerSeed, FollowerReads: true}); err != nil {
		t.Error(err)
	}
}

// In this seed, a power loss empties a replica whose node has lost another disk. The election rightly takes it for a crashed one.
func TestAReplicaBesideALostDisk(t *testing.T) {
	if _, err := Run(Options{Seed: 1195357905, Events: eventsPerSeed, FollowerReads: true}); err != nil {
		t.Error(err)
	}
}
