package partition

import "time"

// Progress is how far a follower has come, for operators. A time is zero if it never happened under this leader.
type Progress struct {
	Follower            int32
	InSync              bool
	LogEnd              int64
	LastFetch, CaughtUp time.Time
}

// Progress lists the followers of a leader.
func (p *Partition) Progress(yield func(Progress) bool) {
	for _, f := range p.followers {
		// Fetch sessions leave out idle partitions.
		if f.known && p.config.LastContact != nil {
			f.lastFetch = later(f.lastFetch, p.config.LastContact(f.id))
			if f.logEnd == p.logEnd {
				f.caughtUp = f.lastFetch
			}
		}
		if p.role != Leading || !yield(Progress{f.id, p.inMaximalISR(f.id), f.logEnd, f.lastFetch, f.caughtUp}) {
			return
		}
	}
}
