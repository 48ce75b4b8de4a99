package sim

import (
	"strings"
	"testing"
)

// cutOffEvents leave time for one or two cuts.
const cutOffEvents = 5 * eventsPerSeed

// TestCutOff plays seeds in which leaders lose their followers, while min.insync.replicas changes and the metadata comes late.
func TestCutOff(t *testing.T) {
	first := number(t, "CHANCERY_SIM_SEED", 1)
	count := number(t, "CHANCERY_SIM_SEEDS", 12)
	for _, kind := range []string{"topic", "mirror"} {
		t.Run(kind, func(t *testing.T) {
			o := Options{Events: cutOffEvents, CutOff: true, Mirror: kind == "mirror"}
			if count == 1 {
				o.Trace = traceFile(t)
			}
			replaced := 0
			for i, p := range play(first, count, o) {
				if p.err != nil {
					t.Errorf("seed %d: %v", first+uint64(i), p.err)
				}
				replaced += p.report.Replaced
			}
			t.Logf("%d cut-off leaders were replaced", replaced)
			if count > 10 && replaced == 0 {
				t.Error("want at least one")
			}
		})
	}
}

func TestAnIneligibleSuccessorIsNoticed(t *testing.T) {
	const seeds = 100
	for seed := range uint64(seeds) {
		report, err := Run(Options{Seed: seed, Events: cutOffEvents, CutOff: true, Wrong: Wrong{ElectIneligible: true}})
		if report.Replaced > 0 && err != nil && strings.Contains(err.Error(), "committed records") {
			t.Logf("seed %d: %v", seed, err)
			return
		}
	}
	t.Errorf("%d seeds have missed no committed record", seeds)
}
