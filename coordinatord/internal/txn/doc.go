// Package txn is the pure state machine of a shard of __transaction_state.
//
// It owns each transactional id's producer, epoch and transaction state. It must never write markers, allocate producer ids or
// read a clock: its Host does the IO, and results come back as commands.
//
//	Empty -> Ongoing -> PrepareCommit -> CompleteCommit -> Ongoing or Empty again
//	              \---> PrepareAbort  -> CompleteAbort
//
// A command sees all earlier decisions, including those not yet durable, and its reply waits for them. So there is no pending
// transition: what Kafka refuses with CONCURRENT_TRANSACTIONS during an append is decided at once. While markers are being
// written, the producer's commands are parked briefly instead of being refused.
package txn
