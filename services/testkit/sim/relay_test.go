package sim

import "testing"

// TestRelay plays the seeds of TestSeeds with relayed batches, while the store stops, loses and damages objects.
func TestRelay(t *testing.T) {
	first := number(t, "CHANCERY_SIM_SEED", 1)
	count := number(t, "CHANCERY_SIM_SEEDS", 20)
	o := Options{Events: eventsPerSeed, Relay: true}
	if count == 1 {
		o.Trace = traceFile(t)
	}
	relayed := 0
	unresolved := 0
	for i, p := range play(first, count, o) {
		if p.err != nil {
			t.Errorf("seed %d: %v", first+uint64(i), p.err)
		}
		relayed += p.report.Relayed
		unresolved += p.report.Unresolved
	}
	t.Logf("followers have taken %d batches from the relay, and asked for bytes %d times", relayed, unresolved)
	if relayed == 0 || count > 10 && unresolved == 0 {
		t.Error("want both to have happened")
	}
}
