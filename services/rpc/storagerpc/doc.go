// Package storagerpc is the data path between processes: storage.Node over gRPC, both ends, and the reads that tiering instances
// answer.
//
// It owns the wire format of proto/storage/v1 for appends and fetches, and of proto/tiering/v1 for reads, written by hand so
// that record batches are never copied, and the streams they travel on. It must never look inside record batches, nor retry an
// append: whether one may be sent again is the sender's decision, based on OutcomeUnknown.
//
// # Connections
//
// A Client has one connection for small requests and the lookups, and a few for bulk (requests above 64 KiB). Each has one
// Append stream and one Fetch stream, opened when first needed. Small requests can queue behind bulk ones only
// in the node itself. One more connection carries only the fetches at the logs' ends.
//
// A client reads its streams at once, but a node may stop reading appends. So it gives each Append stream credit, out of one bound.
//
// # Order of appends
//
// Appends that name the same partition reach the node in the order of the calls. On one stream order is preserved, so it is
// enough that a partition is never on two streams at once. Each partition with unanswered appends is pinned to the stream they
// are on, and later ones follow them. When none is left unanswered the next append may go anywhere, since an answer means that
// the node has processed the append. When a bulk append arrives for a partition that is pinned to the small stream, it and
// those behind it wait until the small ones are answered, and then move to a bulk stream together; so a busy producer does not
// stay on the small stream forever. An append of several partitions is split where they are pinned to different streams.
//
// When a stream breaks, its pending appends are reported with OutcomeUnknown; the node may still apply them after what is sent
// next on another stream, as Kafka's brokers may after a lost connection. Idempotent producers are protected from that by their
// sequence numbers.
//
// # Files
//
// A client on the node's machine, running as the same user, receives the records of a fetch as open files over a unix socket
// alongside the streams: file_channel.go says how. Elsewhere, and whenever that does not work, they go over the streams.
package storagerpc
