package sim

import "testing"

// TestShortLogs plays seeds in which nodes return without their newest segments, also after they have stopped in order.
func TestShortLogs(t *testing.T) {
	first := number(t, "CHANCERY_SIM_SEED", 1)
	count := number(t, "CHANCERY_SIM_SEEDS", 15)
	o := Options{Events: 2 * eventsPerSeed, ShortLogs: true}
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
	if count >= 15 && (total.Shortened == 0 || total.Unclean == 0) {
		t.Errorf("got %d short logs and %d elections out of sync, want some of each", total.Shortened, total.Unclean)
	}
	t.Logf("%d records acknowledged, %d logs shortened, %d elections out of sync", total.Acknowledged, total.Shortened, total.Unclean)
}
