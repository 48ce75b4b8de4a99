package sim

import "testing"

// TestBalancer plays seeds in which nodes join, leave, die and fill, and controllers are killed in the balancer's rounds.
func TestBalancer(t *testing.T) {
	first := number(t, "CHANCERY_SIM_SEED", 1)
	count := number(t, "CHANCERY_SIM_SEEDS", 8)
	o := Options{Events: 3 * eventsPerSeed, Balancer: true}
	if count == 1 {
		o.Trace = traceFile(t)
	}
	total := Report{Faults: map[string]int{}}
	outcomes := play(first, count, o)
	for i, p := range outcomes {
		if p.err != nil {
			t.Errorf("seed %d: %v", first+uint64(i), p.err)
		}
		total.add(p.report)
	}
	t.Logf("%d records acknowledged: %v", total.Acknowledged, total.Faults)
	if count < 8 {
		return
	}
	for _, what := range []string{"moves for rebuild", "moves for drain", "moves for racks", "moves for disk", "moves for even", "controller kill in a round"} {
		if total.Faults[what] == 0 {
			t.Errorf("%d seeds had no %s", count, what)
		}
	}
	if again := play(first, 1, o)[0]; again.report.Digest != outcomes[0].report.Digest {
		t.Errorf("seed %d took another course the second time", first)
	}
}

// In this seed, a drained node's registration arrives after the node was switched off and unregistered.
func TestBalancerRemovesANodeThatRegistersLate(t *testing.T) {
	if _, err := Run(Options{Seed: 3988781800, Events: 3 * eventsPerSeed, Balancer: true}); err != nil {
		t.Error(err)
	}
}
