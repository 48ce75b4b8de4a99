// Package e2e tests whole clusters with real Kafka clients over real sockets: everything in one process, and a playground of
// real processes of which some are killed.
//
// It must never know how a cluster works inside.
//
// docs/reference/testing.md lists the environment variables that the tests read.
package e2e
