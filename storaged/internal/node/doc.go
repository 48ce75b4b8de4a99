// Package node implements the storage contract (services/cluster/storage.Node) on top of a node's replicas. A gateway in the
// same process calls it directly; other processes reach it through services/rpc/storagerpc.
//
// It owns the requests in flight: routing them to replicas, long polls, follower fetch sessions, and waiting for a
// metadata image that the sender has already seen. It must never open, close or reassign a replica (package replicaset).
package node
