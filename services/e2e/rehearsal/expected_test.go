package rehearsal

// The check of a result is called by the result's name and one of these.
const (
	exact             = " is exact"
	exactAfterRestore = " is exact after the restore"
	tablesCheck       = " is compacted in the store, and exact for a new reader"
	calmCheck         = " has no error and no rebalance while nothing changes"
)

// These checks have rows of their own, so that their failure hides nothing about the results.
const (
	floodCheck       = "another tenant writes in time during the flood"
	throttleCheck    = "a recovery point is written while the store throttles"
	repeatsCheck     = "undisturbed jobs are done once"
	smallReaderCheck = "a reader with a small buffer reads both tiers"
)

// expectedFailures lists the known faults. Whoever fixes one removes it here.
func expectedFailures() []expectedFailure {
	return []expectedFailure{}
}
