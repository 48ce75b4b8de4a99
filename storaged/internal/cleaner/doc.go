// Package cleaner compacts logs in the background, keeping the latest record of each key at its original offset. It behaves
// like Apache Kafka's log cleaner, including the files that a crash leaves.
//
// It owns the choice of log, the offset map, the retention rules, and the threads and their limits. It must never touch files:
// package log reads, writes and swaps them.
//
// # A pass
//
// A pass first reads the dirty range and maps each key to its last offset. It then rewrites all segments up to that point
// without superseded records, merging small ones. Reads and appends continue; only the swap runs in the log's writer.
//
// Besides the latest record of each key, a pass retains:
//
//   - Tombstones, for delete.retention.ms from the first pass that has seen them. That pass writes the time when they expire,
//     the delete horizon, into their batch (KIP-534).
//   - A transaction's marker as long as there is a record of the transaction, and delete.retention.ms longer. Records of
//     aborted transactions are removed immediately.
//   - The header of a producer's last batch, since its sequence number must be recoverable after a restart, and the header of the
//     batch at the high watermark.
package cleaner
