// Package cleaner compacts logs in the background, keeping the latest record of each key at its original offset. It behaves
// like Apache Kafka's log cleaner, including the files that a crash leaves.
//
// It owns the choice of log, and the threads and their limits. Package compaction decides which records stay. The cleaner must
// never touch files: package log reads, writes and swaps them.
//
// A pass rewrites all segments up to the end of the dirty range, merging small ones. Reads and appends continue; only the swap runs in
// the log's writer. It keeps the header of a producer's last batch, since its sequence number must be recoverable after a restart, and
// the header of the batch at the high watermark.
package cleaner
