// Package tiering tests tiered topics with real clients: uploads, reads across both tiers, expiry, compaction in the store, and faults
// of the processes and of the store.
//
// It must never know how a cluster works inside.
package tiering
