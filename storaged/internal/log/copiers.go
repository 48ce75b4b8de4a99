package log

import (
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// The cleaner purges, that is drops, old tombstones and transaction markers. A follower that has copied a value, but not yet its
// tombstone, would then keep that value for ever. This file guards against that from both sides. The cleaner purges only what all known
// copiers have passed (PurgeLimit). And a copier that may have missed a purge is refused, and must start its copy again (AdmitCopier).

// copierPatience is how long purges wait for a copier that has stopped reading.
const copierPatience = 5 * time.Minute

// Copier is a follower, or a move to another directory, at one of its reads.
type Copier struct {
	ID int32
	// Term rises whenever the copier may have turned to another log, and again when it turns back: it is a follower's leader epoch.
	Term int32
	// End is where the copy ends. Blank means that it has no records, and knows of earlier ones only from this log.
	End   int64
	Blank bool
	// Stalled means that it takes no records, so that waiting for it is of no use.
	Stalled bool
}

// copiers are those that are behind. Nothing of them is durable: whoever is forgotten starts again, if it must.
type copiers struct {
	mu   sync.Mutex
	byID map[int32]progress
	// count lets followers that keep up avoid the lock.
	count atomic.Int32
}

type progress struct {
	Copier
	seen time.Time
	// began is the state in which the copy was blank; nil if that is not known.
	began *Purge
}

// AdmitCopier reports whether a copy may go on reading, given the log's state of purges. If not, it may have records whose tombstones or
// markers are gone. For a copier that is admitted, the cleaner keeps what it still needs. It is safe for concurrent use.
func (l *Log) AdmitCopier(c Copier, state *Purge) bool {
	return l.copiers.admit(c, state, l.LogEndOffset(), l.now())
}

func (all *copiers) admit(c Copier, state *Purge, logEnd int64, now time.Time) bool {
	safeFrom := min(state.Below, logEnd)
	all.mu.Lock()
	defer all.mu.Unlock()
	p := all.byID[c.ID]
	switch {
	case c.Blank:
		p.began = state
	case c.Term != p.Term && c.Term != p.Term+1:
		p.began = nil
	}
	// A copy that ends below the purged range's end is safe only if it began empty after the last purge.
	if c.End < safeFrom && p.began != state {
		return false
	}
	if !c.Stalled {
		p.seen = now
	}
	if all.byID == nil {
		all.byID = map[int32]progress{}
	}
	p.Copier = c
	all.byID[c.ID] = p
	all.count.Store(int32(len(all.byID)))
	return true
}

// ReleaseCopier forgets a copier that has caught up or ended. It is safe for concurrent use.
func (l *Log) ReleaseCopier(id int32) { l.copiers.release(id) }

func (all *copiers) release(id int32) {
	if all.count.Load() == 0 {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.byID, id)
	all.count.Store(int32(len(all.byID)))
}

// PurgeLimit returns the offset below which tombstones and markers may be dropped without making a live copier start again.
func (c *Cleaning) PurgeLimit() int64 {
	l := c.log
	if l.LogStartOffset() < l.LocalLogStartOffset() {
		return 0 // The log is about to get earlier records.
	}
	return l.copiers.purgeLimit(l.purges.Last(), l.now())
}

// purgeLimit returns the lowest end among the copiers that still read, or math.MaxInt64 if there is none.
func (all *copiers) purgeLimit(state *Purge, now time.Time) int64 {
	all.mu.Lock()
	defer all.mu.Unlock()
	limit := int64(math.MaxInt64)
	for p := range maps.Values(all.byID) {
		switch {
		case now.Sub(p.seen) > copierPatience:
		case p.End < state.Below:
			return 0 // Any purge would end the state that it depends on.
		default:
			limit = min(limit, p.End)
		}
	}
	return limit
}
