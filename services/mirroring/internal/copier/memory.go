package copier

import (
	"math"
	"slices"
	"sync"
	"time"
)

const (
	// idleFraction is the part of the memory that all links share evenly. It is for polls, which may bring records at any time.
	idleFraction = 8
	// backlogMemory is how long a link counts as having a backlog after it was last seen with one.
	backlogMemory = 2 * tickInterval
)

// memory divides mirroring.memory.bytes among the links of an instance. Each link always has an even part of an eighth of it. The rest is lent to
// the links that want more. It is safe for concurrent use.
type memory struct {
	totalBytes int64

	mu    sync.Mutex
	links int64
	// loans has the links that want or have more than their even part of the idle fraction.
	loans map[*link]loan
}

type loan struct{ wantedBytes, heldBytes int64 }

// count notes that a link's goroutine begins, or has ended.
func (m *memory) count(l *link, more int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.links += more
	delete(m.loans, l)
}

// claim returns a link's new limit. A link borrows only what no other link holds, so the limits never add up to more than the total. A link that
// has more than its fair share gets a lower limit at its next tick. It still holds the difference until its fetches have ended and its records
// are appended: excess returns how much the link uses beyond a given limit.
func (m *memory) claim(l *link, wantedBytes int64, excess func(limit int64) int64) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.loans, l)
	own := m.totalBytes / idleFraction / m.links
	wanted := max(wantedBytes-own, 0)
	lent := int64(0)
	if wanted > 0 {
		lent = m.lendable(wanted)
	}
	if held := lent + excess(own+lent); wanted > 0 || held > 0 {
		m.loans[l] = loan{wanted, held}
	}
	return own + lent
}

// lendable returns what one more link may borrow, by max-min fairness: the links get equal shares, and what a link does not want of its share is
// divided among the others. With 90 to lend and two other links that want 10 and 100, the caller gets at most 40. It never gets more than the
// others have left free.
func (m *memory) lendable(wanted int64) int64 {
	left := m.totalBytes - m.totalBytes/idleFraction
	free := left
	var wishes []int64
	for _, other := range m.loans {
		free -= other.heldBytes
		wishes = append(wishes, other.wantedBytes)
	}
	slices.Sort(wishes)
	for len(wishes) > 0 && wishes[0] < left/int64(len(wishes)+1) {
		left -= wishes[0]
		wishes = wishes[1:]
	}
	return max(min(wanted, left/int64(len(wishes)+1), free), 0)
}

// demand is what a link knows of its need for memory.
type demand struct {
	// behindAt is when a partition was last seen with a backlog that it could fetch.
	behindAt time.Time
	// peakBytes is the most that has lately waited for one leader.
	peakBytes int64
	// claimedBytes is what the link has last asked for.
	claimedBytes int64
}

// claimMemory is called in each step. A link with a backlog asks for all that it can get. Any other asks for twice the memory at which its recent
// peak would have made partitions wait for room. They wait when a leader holds a quarter of its part of the link's memory, hence the 8.
func (l *link) claimMemory(ticked bool) {
	d := &l.demand
	if ticked {
		d.peakBytes = d.peakBytes * 7 / 8
	}
	for _, to := range l.leaders {
		d.peakBytes = max(d.peakBytes, to.pinnedBytes)
	}
	wanted := 8 * l.parallelFetches() * d.peakBytes
	if l.now.Sub(d.behindAt) < backlogMemory {
		wanted = math.MaxInt64
	}
	if ticked || wanted > d.claimedBytes || l.memoryBytes == 0 {
		d.claimedBytes = wanted
		l.memoryBytes = l.memory.claim(l, wanted, l.excessBytes)
	}
}

// parallelFetches is the number of fetches among which the link divides a quarter of its memory.
func (l *link) parallelFetches() int64 { return int64(max(len(l.brokers), len(l.leaders), 1)) }

// excessBytes returns what fetches and leaders have beyond their parts of a limit.
func (l *link) excessBytes(limit int64) (excess int64) {
	for _, b := range l.brokers {
		excess += max(b.fetchingBytes-max(limit/4/l.parallelFetches(), minFetchBytes), 0)
	}
	for _, to := range l.leaders {
		excess += max(to.pinnedBytes-limit/4*3/int64(len(l.leaders)), 0)
	}
	return excess
}
