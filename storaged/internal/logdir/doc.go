// Package logdir manages a node's log directories (log.dirs): their identity, which replica is in which, the offset checkpoints
// at their roots, and which of them are still healthy.
//
// It owns every file at the root of a log directory, in Apache Kafka's formats, so that either program can open what the other
// wrote. It must never look inside a replica's directory, except for its partition.metadata: package log owns the contents.
package logdir
