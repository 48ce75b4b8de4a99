// Package features has the benchmarks of single features on real processes: tiering, moves, logins, quotas and tenants.
// docs/architecture/benchmarks.md has the commands and results.
package features
