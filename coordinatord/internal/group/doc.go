// Package group is the state machine of a shard of __consumer_offsets: committed offsets, classic groups, and the "modern"
// consumer, share and streams groups, by the rules of Apache Kafka 4.4.
//
// It owns membership, timeouts, pending requests and the decision which records to write. It must never do IO, read a clock or
// generate randomness: time, commands and ids come in, records and replies go out (services/cluster/statemachine).
//
// Offsets and group records are durable. Pending joins and syncs, session deadlines and the states between two generations are
// soft state: as in Kafka, they are lost when the shard moves, and members resume from what the log holds.
package group
