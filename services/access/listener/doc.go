// Package listener accepts the connections of Kafka clients, for gateways and controllers alike, and establishes who they are.
//
// A connection passes through the connection limits, the PROXY header, the TLS handshake and the SASL login, as far as its
// listener has them. Only then does the service read from it. A PLAINTEXT connection is handed over as the bare socket.
//
// The package owns the listeners' settings, their sockets and every limit that applies before login. It must never decide what a
// client may do, nor interpret a request other than those of SASL.
package listener
