package routing

import (
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Departures records which gone addresses a connection has been notified of. The zero value is a new connection.
//
// librdkafka reads its coordinator's address only when the node id changes, or after FindCoordinator has failed. Without a load
// balancer, a node keeps its id and gets another address when a gateway leaves, so that client would go on dialing the old one. A
// transactional producer asks only once after it has lost its connection, so the first lookup is the one that must fail.
type Departures struct {
	// told has the offset of the newest departure for which a lookup has failed. A transactional producer looks up both kinds.
	told map[metadata.ShardKind]int64
}

// MustForget reports whether a lookup must fail, so that the client forgets its coordinator's address. That is so once for each
// departure: the client then reconnects, and further errors would keep it from ever succeeding.
func (d *Departures) MustForget(img metadata.Reader, client metadata.Client, owner tenant.Prefix, software string, kind metadata.ShardKind) bool {
	if !isLibrdkafka(software) {
		return false
	}
	newest := metadata.MovedAt(img, owner) // To its clients, all addresses of the former pool have gone.
	for _, goneAt := range metadata.ListenerAddresses(img, client) {
		newest = max(newest, goneAt)
	}
	if newest <= d.told[kind] {
		return false
	}
	if d.told == nil {
		d.told = map[metadata.ShardKind]int64{}
	}
	d.told[kind] = newest
	return true
}
