// Package lifetime plays the life of a cluster from a seed, on real processes with short intervals, and compares what clients read
// with a model of what was acknowledged. docs/reference/testing.md says how to repeat and shorten a life,
// and docs/architecture/tests.md how to add a feature.
package lifetime
