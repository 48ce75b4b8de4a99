// Package replica runs one partition replica: its state machine (package partition), its log, and the requests waiting on it.
//
// It owns the order of all changes to a replica. It must never make replication decisions (package partition) or know how to
// reach other nodes and the controller (the Host).
//
// # One owner
//
// Every change is an event in the replica's mailbox, drained by one goroutine that exists only while there is work. Appends
// that queue up during a write share the next one. Reads bypass the mailbox: the loop publishes an immutable View, and the log
// can be read from any goroutine.
//
// A long poll registers a Waiter on its replicas; each new View wakes the waiters that it affects.
//
// # Parts
//
// Replica connects parts that have their own state and do not know it. An append passes through tenantRoom and stagedWrite. It may
// wait for a coordinator (verifications), the followers (pendingAcks), the disk (syncState) or a change of leader (handover).
// DeleteRecords waits in pendingDeletes. Each place to wait has a method end, and failWaiting calls them all.
package replica
