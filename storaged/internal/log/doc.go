// Package log stores one partition's records in Apache Kafka's file formats: segments and their indexes, producer snapshots,
// the leader epoch checkpoint and partition.metadata. Either program can open the other's files.
//
// It owns those files, crash recovery, and the state derived from the records: leader epochs, producers and transactions. It
// must never decide what is committed, who leads, or what a client may write: batches arrive validated and stamped.
//
// # Parts
//
// Log itself keeps the segments and the offsets that readers see, under one lock. Each other part has its own state, and does not
// know the Log: packages producerstate and leaderepoch, and here directory, snapshotFiles, Purges, copiers and Losses.
//
// # Concurrency
//
// A Log has one writer, its replica's loop. Reads and Flush may run on any goroutine. The lock guards only shared state, and
// readers do no I/O while holding it. A file may be reopened by name at any time, so a reader checks afterwards that its
// segment is still current.
//
// # Files
//
//	<20 digits>.log        record batches, back to back; the name is the first offset that may be inside
//	<20 digits>.index      per entry: offset - base int32, position int32. The offset is a batch's last, the position its
//	                       first byte. One entry for at least index.interval.bytes of records.
//	<20 digits>.timeindex  per entry: timestamp int64, offset - base int32. No record up to the offset is later than the
//	                       timestamp. The last entry of a closed segment is its largest timestamp.
//	<20 digits>.txnindex   per aborted transaction: version int16 (0), producer id, first offset, offset of the marker,
//	                       last stable offset after it, int64 each. There is no file without aborted transactions.
//	<20 digits>.snapshot   the producers as they were before the offset
//	leader-epoch-checkpoint, partition.metadata   text
//
// The other files are Chancery's own, and are described where their names are defined.
//
// Indexes are neither preallocated nor mapped into memory: every 512th entry and the last page are kept, and a lookup reads at
// most one page. The last page is written when it is full, and at a flush or roll, so an append needs one file and one write.
// After a crash, recovery rebuilds the indexes of the segments that may lack entries.
package log
