// Package crossings counts the bytes that a cluster of real processes sends between three zones, at its sockets. Its test holds
// each kind of work to a bound, and its benchmark adds latencies and the monthly bill. Both need Linux and ss from iproute2.
//
// It must never ask a cluster what it has sent: the count is the check on the cluster's own metrics.
package crossings
