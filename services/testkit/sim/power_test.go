package sim

import (
	"slices"
	"testing"
)

// TestPowerLoss plays seeds in which every replica syncs, and any or all nodes lose their power.
func TestPowerLoss(t *testing.T) {
	first := number(t, "CHANCERY_SIM_SEED", 1)
	count := number(t, "CHANCERY_SIM_SEEDS", 15)
	o := Options{Events: eventsPerSeed, Durable: true}
	if count == 1 {
		o.Trace = traceFile(t)
	}
	total := Report{Faults: map[string]int{}}
	for i, p := range play(first, count, o) {
		if p.err != nil {
			t.Errorf("seed %d: %v", first+uint64(i), p.err)
		}
		total.add(p.report)
	}
	t.Logf("%d records acknowledged, faults: %v", total.Acknowledged, total.Faults)
}

// In this seed, a node loses its power after an orderly stop, and is paused between its registration and the opening of its logs.
func TestPowerLossAfterAnOrderlyStop(t *testing.T) {
	if _, err := Run(Options{Seed: 380981967, Events: eventsPerSeed, Durable: true}); err != nil {
		t.Error(err)
	}
}

func TestPowerLossWithoutSyncsIsNoticed(t *testing.T) {
	outcomes := play(1, 4, Options{Events: eventsPerSeed, Durable: true, Wrong: Wrong{NeverSync: true}})
	if !slices.ContainsFunc(outcomes, func(p played) bool { return p.err != nil }) {
		t.Error("got no failure, want lost records")
	}
}
