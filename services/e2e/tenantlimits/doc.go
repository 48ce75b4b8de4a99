// Package tenantlimits tests, with real clients, that a tenant can make the cluster keep only what its limits allow, in memory and
// on disk.
//
// It must never know how a cluster works inside.
package tenantlimits
