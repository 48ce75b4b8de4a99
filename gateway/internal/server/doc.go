// Package server handles the gateway's authenticated connections: framing, the order of requests, and writing responses.
//
// Package listener accepts and authenticates the connections. This package must never know what a request means: it asks the
// handlers which requests may run concurrently, and writes what they return.
//
// # A connection
//
// One goroutine reads requests and handles those that must run alone; concurrent ones start there and finish on other
// goroutines. Responses are sent in request order. The goroutine that completes the next response writes it and all that are
// ready after it, or starts a short-lived goroutine to do so. An idle connection therefore costs one goroutine and no buffer.
//
// Small requests are read many at a time into a buffer that is shared by all connections that have something to read. A Produce
// request gets a pooled buffer of its own from the start, of which the handlers slice the record batches. Records that come as
// regions of files go out by sendfile.
//
// # Limits
//
// A frame that is larger than socket.request.max.bytes, smaller than a header, or of an unknown API or version closes the
// connection, after the earlier responses. Request bytes are charged to the memory budget before they are read, and the handlers
// charge their work to the batch.
// connections.max.idle.ms closes a connection without traffic, even one that is waiting for a response.
// A connection over a quota is muted between two frames, where it holds none of the budget and does not count as idle.
// Requests that have waited are dropped if their client has closed the connection meanwhile (lapse.go).
package server
