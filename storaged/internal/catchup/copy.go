package catchup

import (
	"sync"
	"sync/atomic"
	"time"
)

// UnknownEnd stands for the end of a partition that a follower has not heard of yet.
const UnknownEnd int64 = -1

// Copy is the account of one replica that is being added, on either side. It is safe for concurrent use. A nil Copy limits nothing.
//
// Only the backlog is charged. Each offset that producers add meanwhile earns one that is copied for free, so the replica's lag falls
// by whatever the budget grants, however fast they write.
type Copy struct {
	budget   *budget
	leader   int32
	restores atomic.Bool

	mu sync.Mutex
	// offset is the replica's position, and endThen the partition's end when it got there. end is the latest end.
	offset, endThen, end int64
	// freeOffsets have been earned and not used yet. fetchOffsets is how far the last fetch came.
	freeOffsets, fetchOffsets int64
	// fetched is set once records have been copied from the position.
	fetched bool
	// close is set for good once the replica may count as caught up, because the leader then holds the high watermark for it.
	close bool
	// The next fetch is free, or has a grant, or has yet to ask for one.
	free  bool
	grant grant
}

func newCopy(b *budget, leader int32) *Copy {
	return &Copy{budget: b, leader: leader, offset: -1, endThen: UnknownEnd, end: UnknownEnd}
}

// Restores reports whether the replica makes up for one that is lost.
func (c *Copy) Restores() bool { return c != nil && c.restores.Load() }

// Wait returns how long a fetch from an offset has to wait, given the partition's end. The caller then asks again.
func (c *Copy) Wait(now time.Time, offset, end int64) time.Duration {
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.observe(offset, end)
	// The next fetch is free if producers have earned as many offsets as the last fetch has copied.
	if !c.free && c.grant.bytes == 0 && c.fetchOffsets > 0 && c.freeOffsets >= c.fetchOffsets {
		c.free = true
	}
	if c.close || c.free {
		return 0
	}
	c.budget.renew(now, &c.grant, c.Restores())
	return min(max(0, c.grant.at.Sub(now)), recheckTime)
}

// observe takes the replica's position and the partition's end. It credits the offsets that producers have added, notices when the
// replica has caught up, and closes the account of the last fetch if the position has moved.
func (c *Copy) observe(offset, end int64) {
	if c.end != UnknownEnd && end > c.end {
		c.freeOffsets += end - c.end
	}
	c.end = max(c.end, end)
	reached := func(end int64) bool { return end != UnknownEnd && offset >= end }
	c.close = c.close || reached(end)
	if offset == c.offset {
		return
	}
	// As for the leader, a follower is caught up if it has what the leader had at its previous fetch.
	c.close = c.close || reached(c.endThen)
	if c.fetched && offset > c.offset { // Otherwise it has skipped records, or truncated its log.
		c.fetchOffsets = offset - c.offset
		if c.free {
			c.freeOffsets -= c.fetchOffsets
		}
	}
	c.offset = offset
	c.endThen = end
	c.fetched = false
	c.free = false
}

// Copied records the bytes of a fetch.
func (c *Copy) Copied(now time.Time, bytes int) {
	if c == nil || bytes == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	charged := bytes
	if c.free || c.close {
		charged = 0
	}
	c.budget.settle(now, &c.grant, charged, bytes)
	c.fetched = true
}

// release returns a grant that was not used, as for a partition that turns out to be empty.
func (c *Copy) release(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.budget.settle(now, &c.grant, 0, 0)
}
