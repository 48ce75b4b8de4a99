package rehearsal

// The check of a result is called by the result's name and one of these.
const (
	exact             = " is exact"
	exactAfterRestore = exact + afterRestore
	tablesCheck       = " is compacted in the store, and exact for a new reader"
	calmCheck         = " has no error and no rebalance while nothing changes"
)

// A check that is repeated has one of these at its end.
const (
	afterFailover = " after the failover"
	afterReturn   = " after the return"
	afterRestore  = " after the restore"
)

// These checks have rows of their own, so that their failure hides nothing about the results.
const (
	floodCheck       = "another tenant writes in time during the flood"
	throttleCheck    = "a recovery point is written while the store throttles"
	repeatsCheck     = "undisturbed jobs are done once"
	tieredCheck      = "the archive's beginning is only in the store"
	crashCheck       = "no service has ended unasked"
	smallReaderCheck = "a reader with a small buffer reads both tiers"
)

// expectedFailures lists the known faults. Whoever fixes one removes it here.
func expectedFailures() []expectedFailure {
	return []expectedFailure{}
}
