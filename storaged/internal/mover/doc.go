// Package mover moves replicas between the log directories of a node (KIP-113).
//
// It owns the future replicas and the steps of a move: copy until caught up, have the controller accept the new directory,
// then swap. It must never modify the source log, except to delete it from within the replica's loop.
//
// # Crash safety
//
// A future replica lives in <topic>-<partition>.<id>-future, and a restart resumes it. The swap first renames the source for
// deletion, then renames the future replica. After a crash in between, the future replica is promoted at startup, because the
// controller has already accepted its directory.
package mover
