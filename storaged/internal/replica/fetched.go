package replica

import (
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/storaged/internal/partition"
)

// fetchReports holds the latest follower fetches reported to the loop, so that a fetch with no progress needs no event.
type fetchReports struct {
	mu      sync.Mutex
	entries []partition.FollowerFetch
}

// reportEvery bounds the staleness of a follower's last fetch time, from which its lag is measured.
const reportEvery = time.Second

// note reports whether the loop must learn of a fetch, and then remembers it.
func (l *fetchReports) note(f partition.FollowerFetch) bool {
	f.LeaderEnd = max(f.LeaderEnd, f.FetchOffset) // It is the offset itself for a follower that has caught up.
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.entries, func(e partition.FollowerFetch) bool { return e.Replica == f.Replica })
	if i < 0 {
		l.entries = append(l.entries, f)
		return true
	}
	repeated := l.entries[i]
	repeated.At = f.At
	if f == repeated && f.FetchOffset == f.LeaderEnd && f.At.Sub(l.entries[i].At) < reportEvery {
		return false
	}
	l.entries[i] = f
	return true
}

// Fetched records a follower's progress.
func (r *Replica) Fetched(f partition.FollowerFetch) {
	isNews := r.reports.note(f)
	if isNews {
		r.post(event{fetched: f})
	}
}

func (r *Replica) followerFetched(f partition.FollowerFetch) {
	now := r.env.now()
	before := r.machine.HighWatermark()
	out := r.machine.FollowerFetched(now, f)
	if !out.HighWatermarkMoved && out.AlterPartition == nil && !out.LowWatermarkMoved && before == r.machine.HighWatermark() {
		r.advanceHandover()
		return
	}
	r.chargeWaits(now, f.Replica)
	r.apply(out)
}
