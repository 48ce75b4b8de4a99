// Package objectstore is the contract between tiered storage and the place where closed segments are kept: Kafka's
// RemoteStorageManager, in Go.
//
// It owns the interface, the types that both sides share (a segment's metadata, its data, the objects of a listing) and the
// kinds of errors. It must never know which store is in use, nor what the metadata log says about a segment: the caller
// keeps the state of each segment and decides what is copied, read and deleted.
//
// # Adding a store
//
// Anything that can put, get, list and delete named objects implements blob.Store, and segmentstore wraps it in a manager, with the
// retries, deadlines, backoff and the object format that all stores share. Package stores gives it the name that
// remote.log.storage.manager.class.name refers to.
//
// # What a manager promises
//
//   - When CopyLogSegmentData returns without an error, every byte is durable in the store and has been verified against
//     the segment's checksum. Any error may leave an object or an upload behind; DeleteLogSegmentData with the same
//     metadata removes it, and orphans are found by listing.
//   - Data from a successful read either matches what was copied or fails the block checksums, which the reader checks: a
//     manager need not verify a range, but must never return more or fewer bytes than asked for without an error.
//   - Errors are of one of the kinds of this package (errors.Is with ErrNotFound and the others). A manager retries a
//     request while the context allows and the error is retriable; a caller that wants more, as a copier does, continues
//     with a backoff.
package objectstore
