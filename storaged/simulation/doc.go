// Package simulation lets the simulator drive a storage node step by step: the real planner, replicas and logs, without their
// goroutines, clocks and connections.
//
// It owns the glue between those and the simulated world. It must never make replication decisions, and only the simulator may
// use it.
//
// A Node belongs to one goroutine. Each method returns once the replicas are idle, so the same calls always produce the same
// state.
package simulation
