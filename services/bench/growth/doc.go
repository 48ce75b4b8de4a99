// Package growth measures how the cost of a cluster's work grows with its size, on real processes, and tests the large fetch
// sessions that keep it flat. docs/architecture/benchmarks.md has the commands and results. The benchmarks need Linux.
//
// It must never know how a cluster works inside.
package growth
