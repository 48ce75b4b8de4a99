package sim

import (
	"slices"
	"testing"
)

// TestPowerLoss plays seeds in which every replica syncs, and any or all nodes lose their power.
func TestPowerLoss(t *testing.T) {
	first, count := number(t, "CHANCERY_SIM_SEED", 1), number(t, "CHANCERY_SIM_SEEDS", 15)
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

func TestPowerLossWithoutSyncsIsNoticed(t *testing.T) {
	outcomes := play(1, 4, Options{Events: eventsPerSeed, Durable: true, Wrong: Wrong{NeverSync: true}})
	if !slices.ContainsFunc(outcomes, func(p played) bool { return p.err != nil }) {
		t.Error("got no failure, want lost records")
	}
}
