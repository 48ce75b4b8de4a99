// Package listener is a controller's own listener for clients of Kafka's protocol: for tools that ask the controllers directly
// (--bootstrap-controller), and for whoever speaks Kafka's broker-to-controller messages.
//
// It owns the table of served APIs and the responses about this controller itself; services/access/listener accepts and
// authenticates the connections. Everything else goes to the active controller. It must never decide anything about the cluster.
package listener
