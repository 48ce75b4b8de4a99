// Package transport is how the processes of a cluster reach each other: the gRPC codec that moves record batches without
// copying them, the pool their buffers come from, dialling and serving, and channels that stay inside the process.
//
// It owns every use of gRPC's unstable interfaces and the mapping between Kafka errors and gRPC statuses. It must never know a
// service's messages, nor decide whether a failed call may be retried: it only reports whether the other side may have seen it
// (Unsent).
//
// # Addresses
//
// An address is "host:port", "unix:///path" or, for a service in the same process, "local:name", where name was given to
// Local.Channel.
//
// Each call names the cluster, the role (Dialer.To) and the id (Dialer.Instance) of the process that it is for. If its address leads to
// another, the call fails as unsent, and the next one connects again.
//
// # Long-lived streams
//
// Multiplexed puts the unary calls of a connection on one shared stream. gRPC's keepalive finds a dead connection, but behind a
// proxy only the next hop answers pings, so the owner of such a stream also keeps a Watchdog.
//
// # Errors
//
// A handler returns an *errcode.Error, perhaps with a hint (WithHint) of where to ask instead; the caller gets an equal one,
// whether the call crossed a process boundary or not. Failures of the transport itself come as errors with the codes
// NetworkException (the other side could not be reached, or was lost) and RequestTimedOut (the deadline passed); those of the
// caller's own context wrap context.Canceled. The cause of an error is never sent.
package transport
