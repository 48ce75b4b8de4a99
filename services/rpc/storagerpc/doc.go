// Package storagerpc is the data path between processes: storage.Node over gRPC, both ends, and the reads that tiering instances
// answer.
//
// It owns the wire format of proto/storage/v1 for appends and fetches, and of proto/tiering/v1 for reads, written by hand so
// that record batches are never copied, and the streams they travel on. It must never look inside record batches, nor retry an
// append: whether one may be sent again is the sender's decision, based on OutcomeUnknown.
//
// # Connections
//
// A Client has one shared connection for small requests and the lookups, a few for bulk appends, and as many for reads of old records.
// Requests above 64 KiB never take the shared one, and package flows has the rule for the rest. The fetches at the logs' ends have their
// own shared and bulk connections. A connection has at most one Append stream and one Fetch stream, opened when first needed.
//
// A client reads its streams at once, but a node may stop reading appends. So it gives each Append stream credit, out of one bound.
//
// # Order of appends
//
// Appends that name the same partition reach the node in the order of the calls. On one stream order is preserved, so it is
// enough that a partition is never on two streams at once. Each partition with unanswered appends is pinned to the stream they
// are on, and later ones follow them. When none is left unanswered the next append may go anywhere, since an answer means that
// the node has processed the append. When an append belongs on another stream than its partition's, it and those behind it
// wait until the earlier ones are answered, and then move together (append_routes.go). An append of several partitions is split
// where they are on different streams. The node takes no part in this, so it holds with a node of any release.
//
// When a stream breaks, its appends in flight are reported with OutcomeUnknown, and all that wait behind them fail as unsent. The node
// may still apply the former after what is sent next, as Kafka's brokers may after a lost connection. Idempotent producers are
// protected from that by their sequence numbers.
//
// # Files
//
// A client on the node's machine, running as the same user, receives the records of a fetch as open files over a unix socket
// alongside the streams: file_channel.go says how. Elsewhere, and whenever that does not work, they go over the streams.
package storagerpc
