package server

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/services/lib/clientquota"
)

// bind updates the connection's account for the latest client id and quotas.
func (c *conn) bind() {
	who := throttle.Identity{User: clientquota.User(c.info.Principal), Tenant: c.info.Tenant}
	if c.clientID != nil {
		who.ClientID = *c.clientID
	}
	c.account = c.s.deps.Quotas.Bind(c.account, who)
}

// awaitTurn holds the next request back if it must take turns. Its body is not read yet, so it takes none of the memory budget.
func (c *conn) awaitTurn() (key int16, err error) {
	header, size, err := c.reader.peek(c.clientID)
	if err != nil {
		return 0, err
	}
	c.clientID = header.ClientID
	c.bind()
	if next := arrival(header.Key, size); c.account.TakesTurns(next) {
		defer c.unmute(c.s.since())
		c.muted.Store(true)
		c.account = c.account.AwaitTurn(c.waits, next)
	}
	return header.Key, nil
}

func arrival(key int16, size int32) throttle.Arrival {
	if key == produceKey {
		return throttle.Arrival{ProduceBytes: size}
	}
	return throttle.Arrival{Fetch: kmsg.Key(key) == kmsg.Fetch}
}

// mustWait reports whether a quota keeps a request of some size out of the batch that begins with first.
func (c *conn) mustWait(first *exchange, size int) bool {
	return c.account.Limited() &&
		(c.account.ThrottleTime(first.req.Arrived, first.api.MutedBy()) > 0 || c.account.TakesTurns(arrival(first.req.Key, int32(size))))
}

// charge charges a request before it runs. Charging with the response would let a whole pipeline pass.
func (c *conn) charge(x *exchange) {
	x.req.Quota = c.account
	x.req.ChargeArrival()
}

// mute stops reading until the client is within its quotas, or the connection drains. Responses are still sent meanwhile.
func (c *conn) mute(by throttle.Set) {
	if !c.account.Owes(by) {
		return
	}
	c.muted.Store(true)
	defer c.unmute(c.s.since())
	for c.account.Pause(c.waits, by) {
		c.bind()
	}
}

func (c *conn) unmute(began time.Duration) {
	now := c.s.since()
	c.blockedFor += now - began
	c.active.Store(int64(now))
	c.muted.Store(false)
}

// idleFor is how long the client has been silent of its own accord.
func (c *conn) idleFor(now time.Duration) time.Duration {
	if c.muted.Load() {
		return 0
	}
	return now - time.Duration(c.active.Load())
}
