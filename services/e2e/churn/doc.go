// Package churn tests that a cluster forgets what has gone. Applications and tenants with ever new names come and go on real processes,
// whose memory, goroutines, descriptors, series and files must then return to where they were.
//
// It must know of a cluster's inside only what may stay: the bounded lists, which docs/architecture/tests.md has.
package churn
