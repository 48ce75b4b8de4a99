package routing

import "time"

// A client that cannot reach its coordinator asks for it every second, on any of its connections. One that can asks every ten minutes.
const (
	stuckLookups = 3
	stuckPeriod  = 30 * time.Second
)

// Lookups counts how often a connection has been told the same coordinator. The zero value is a new connection.
//
// librdkafka reads its coordinator's address only when the node id changes, or after FindCoordinator has failed. Here a node keeps its
// id and gets another address when a gateway leaves, so that client would call the old address forever.
type Lookups struct {
	key   string
	since time.Time
	count int
}

// IsStuck notes a successful FindCoordinator, and reports whether the client needs an error instead, to forget an old address.
func (l *Lookups) IsStuck(software, key string, now time.Time) bool {
	if !isLibrdkafka(software) {
		return false
	}
	if key != l.key || l.count == stuckLookups || now.Sub(l.since) > stuckPeriod {
		*l = Lookups{key: key, since: now}
	}
	l.count++
	return l.count == stuckLookups
}
