// Package handler answers the requests of Kafka clients: one row in table.go and one file for each API. Produce and Fetch have
// packages of their own.
//
// It owns each API's checks, the routing to storage nodes, controllers and coordinators, and the merging of their results. It
// must never read or write a client's connection, or keep cluster state other than the metadata image.
//
// To add an API, write a method on Handlers and a row in table.go. A handler takes the decoded request and returns the response.
// Errors for the client belong in the response; returning an error closes the connection. Handlers run on the connection's
// goroutine and may block, but must honor ctx, which is canceled when the connection closes.
package handler
