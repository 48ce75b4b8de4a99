package peerwatch

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// roundTrips are those of a peer's last probes, which span about a minute.
type roundTrips struct {
	last  [60]time.Duration
	count int
}

func (r *roundTrips) add(took time.Duration) {
	r.last[r.count%len(r.last)] = took
	r.count++
}

// RoundTrip returns the time of the quickest recent probe of a member, which tells how far away it is. It is 0 if unknown.
func (w *Watcher) RoundTrip(m metadata.Member) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	for r, p := range w.peers {
		if trips := &p.roundTrips; r.Member == m && trips.count > 0 {
			return slices.Min(trips.last[:min(trips.count, len(trips.last))])
		}
	}
	return 0
}
