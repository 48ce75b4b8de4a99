// Package server is the Kafka side of the gateway's sockets: listeners, connections, the order of requests, and the way of
// bytes in and out.
//
// It owns connections and their limits. It must never know what a request means: it asks the handlers which requests may run
// beside each other, and writes what they return.
//
// # A connection
//
// One goroutine reads and runs the requests that are alone on the connection; those that may run beside each other are started
// by it and end on other goroutines. Answers leave in the order of the requests. Whoever completes the answer that is due writes
// it, with all that are ready behind it, or has a short-lived goroutine do so; there is no writer that waits. So an
// idle connection costs one goroutine that waits for its socket, and no buffer.
//
// Small requests are read many at a time into a buffer that is shared by all connections that have something to read. A Produce
// request gets a pooled buffer of its own from the start, of which the handlers slice the record batches. Records that come as
// regions of files go out by sendfile.
//
// # Limits
//
// A frame that is larger than socket.request.max.bytes, smaller than a header, of an unknown API or version closes the
// connection, after the answers that are due before it. Bytes of requests are taken from a budget of the process before
// they are read. connections.max.idle.ms closes a connection on which nothing was read or written for so long, also when it waits
// for an answer. max.connections and max.connections.per.ip bound their number.
package server
