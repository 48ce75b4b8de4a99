package server

import (
	"context"
	"math"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
)

// A gateway closes healthy connections to spread them over new gateways, and before it stops. This file chooses a moment at which the
// client's application does not notice.

const (
	// lockPoll is how often the leaders are asked whether a share consumer has finished its records.
	lockPoll = 100 * time.Millisecond
	// agePatience is how long an old connection gets no new records while its share consumer finishes the others. A consumer that
	// works on several jobs at once must not run dry behind a long one.
	agePatience = 750 * time.Millisecond
	// minAgeRetry keeps those pauses rare even if the maximum age is short.
	minAgeRetry = 5 * time.Second
	// untilClosed is the patience of a gateway that stops or withdraws. It closes the remaining connections when its time is up.
	untilClosed = time.Duration(math.MaxInt64)
)

// retire drains the connection once it holds no record locks. It does not wait for that.
func (c *conn) retire() { c.retireWithin(untilClosed) }

// retireForAge drains an old connection while load has to move. Otherwise it waits for a whole age, so that the connections do not
// all close together when a gateway joins.
func (c *conn) retireForAge() {
	if !c.mustMove() {
		c.expireAfter(c.s.nextAge())
		return
	}
	c.retireWithin(agePatience)
}

func (c *conn) retireWithin(patience time.Duration) {
	sessions := c.s.deps.Handlers.ShareSessions()
	if !sessions.Pause(&c.info.Shares) {
		c.retiring.Store(true)
		c.drainIfRetiring()
		return
	}
	go func() {
		if c.awaitUnlocked(patience) {
			c.retiring.Store(true)
			c.drainIfRetiring()
			return
		}
		c.expireAfter(max(c.s.config.MaxAge/10, minAgeRetry))
		sessions.Resume(&c.info.Shares)
	}()
}

// sendAway drains the connection of a gateway that stops. A share consumer first gets some time to finish its records.
func (c *conn) sendAway(lockWait time.Duration) {
	drain := func() {
		c.sentAway.Store(true)
		c.drain()
	}
	if lockWait <= 0 || !c.s.deps.Handlers.ShareSessions().Pause(&c.info.Shares) {
		drain()
		return
	}
	c.retire()
	timer := time.AfterFunc(lockWait, drain)
	context.AfterFunc(c.ctx, func() { timer.Stop() })
}

// awaitUnlocked reports whether the locks of a paused connection have ended in time. The time starts after its running fetch.
func (c *conn) awaitUnlocked(patience time.Duration) bool {
	handlers := c.s.deps.Handlers
	for pausedAt := time.Now(); time.Since(pausedAt) < patience; {
		sessions, paused := handlers.ShareSessions().Paused(&c.info.Shares)
		if !paused {
			pausedAt = time.Now()
		} else if !handlers.MayHoldLocks(c.ctx, sessions) {
			return true
		}
		if lifecycle.Sleep(c.ctx, lockPoll) != nil {
			break
		}
	}
	return false
}

// drainIfRetiring spares a connection before its first real request: franz-go takes an earlier close for a wrong TLS or SASL setting
// and does not retry. It also spares a rebalance, which would fail with COORDINATOR_NOT_AVAILABLE. Whoever changes one of the three
// flags calls it afterwards, so the last of them sees all three.
func (c *conn) drainIfRetiring() {
	if c.retiring.Load() && c.used.Load() && !c.rebalancing.Load() {
		c.drain()
	}
}

func (c *conn) expireAfter(d time.Duration) {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.expires = c.s.since() + d
}
