package sim

import "testing"

// TestMirror plays the seeds of TestSeeds with a mirror topic, up to its promotion or failover and the clients' writes after it.
func TestMirror(t *testing.T) {
	first := number(t, "CHANCERY_SIM_SEED", 1)
	count := number(t, "CHANCERY_SIM_SEEDS", 24)
	o := Options{Events: 2 * eventsPerSeed, Mirror: true, FollowerReads: true}
	if count == 1 {
		o.Trace = traceFile(t)
	}
	var total Report
	for i, p := range play(first, count, o) {
		if p.err != nil {
			t.Errorf("seed %d: %v", first+uint64(i), p.err)
		}
		total.Mirrored += p.report.Mirrored
		total.Cuts += p.report.Cuts
		total.Aborted += p.report.Aborted
		total.Acknowledged += p.report.Acknowledged
	}
	t.Logf("%d batches copied, %d cuts, %d transactions aborted, %d records of clients", total.Mirrored, total.Cuts, total.Aborted, total.Acknowledged)
	if count > 10 && min(total.Mirrored, total.Cuts, total.Aborted, total.Acknowledged) == 0 {
		t.Error("want all of them to have happened")
	}
}

// TestMirrorNeedsTheSourcesEpochs: the checks must notice followers that do not compare them.
func TestMirrorNeedsTheSourcesEpochs(t *testing.T) {
	const seeds = 100
	for seed := range uint64(seeds) {
		if _, err := Run(Options{Seed: seed, Events: 2 * eventsPerSeed, Mirror: true, Wrong: Wrong{SkipEpochs: true}}); err != nil {
			t.Logf("seed %d: %v", seed, err)
			return
		}
	}
	t.Errorf("%d seeds have noticed nothing", seeds)
}

// TestMirrorSeedsThatFoundBugs repeats rare cases. A change to the simulator may give these seeds other faults.
func TestMirrorSeedsThatFoundBugs(t *testing.T) {
	for seed, what := range map[uint64]string{
		83:         "a replica misses a leader epoch, in which the source compacts its last records",
		379:        "a follower truncates, and joins the ISR by its position in the leader's previous epoch",
		380981581:  "an empty log skips to the source's start, and the next leader has not",
		380982240:  "a transaction index is rebuilt across a gap of the source",
		3988781940: "a disk fails while a follower empties its log",
		3988782264: "an unclean election loses all batches of a producer that has the id of one at the source",
		3988782710: "records are deleted while the end of the mirror waits for a hung disk",
		126792317:  "a new leader cuts its log and ends the mirror at once",
		233014378:  "only a follower knows an open transaction, whose records are deleted",
		3681626721: "a new leader has one of the two markers that hand a producer id over",
	} {
		if _, err := Run(Options{Seed: seed, Events: 2 * eventsPerSeed, Mirror: true, FollowerReads: true}); err != nil {
			t.Errorf("seed %d, where %s: %v", seed, what, err)
		}
	}
}
