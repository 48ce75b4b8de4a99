package sim

import "testing"

// TestPools plays the balancer's faults in two pools, between which the topic's tenant is moved.
func TestPools(t *testing.T) {
	first := number(t, "CHANCERY_SIM_SEED", 1)
	count := number(t, "CHANCERY_SIM_SEEDS", 4)
	o := Options{Events: 3 * eventsPerSeed, Balancer: true, Pools: true}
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
	t.Logf("%d records acknowledged: %v", total.Acknowledged, total.Faults)
	if count >= 4 && total.Faults["moves for pool"] == 0 {
		t.Errorf("%d seeds had no move between pools", count)
	}
}
