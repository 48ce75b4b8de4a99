// Package kraftlog keeps a copy of the metadata log in Kafka's on-disk format, so that Kafka's tools can read it. For a
// takeover it also reads the topics from a log that Kafka wrote.
//
// It owns the directory __cluster_metadata-0: segments, snapshots, the leader epochs and the state of the quorum. The quorum's own
// store is the source of truth; the copy follows the feed and may be thrown away at any time, after which it starts over with a
// snapshot. It must never hold the controller up, fail it, or be read back into an image.
package kraftlog
