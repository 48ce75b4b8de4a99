// Package registry tests the built-in schema registry and the validation of records, with real clients.
//
// It must never know how a cluster works inside.
package registry
