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

// admit charges a request before it runs. Charging with the response would let a whole pipeline pass.
func (c *conn) admit(x *exchange) {
	c.bind()
	if queued := c.account.Enqueue(x.req.Arrived, kmsg.Key(x.req.Key) == kmsg.Produce); queued != 0 {
		c.mute(queued)
		x.req.Arrived = c.s.deps.Now()
	}
	x.req.Quota = c.account
	x.req.ChargeArrival()
}

// mute stops reading until the client is within its quotas, or the connection drains. Responses are still sent meanwhile.
func (c *conn) mute(by throttle.Set) {
	if !c.account.Limited() {
		return
	}
	c.muted.Store(true)
	began := c.s.since()
	for c.account.Pause(c.waits, by) {
		c.bind()
	}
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
