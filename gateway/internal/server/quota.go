package server

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/quota/clientquota"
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
// It reports whether the request is refused.
func (c *conn) awaitTurn(next head) (refused bool) {
	c.clientID = next.ClientID
	c.bind()
	arrival := next.arrival()
	if !c.account.TakesTurns(arrival) {
		return false
	}
	c.muted.Store(true)
	var turn throttle.Outcome
	c.account, turn = c.account.AwaitTurn(c.waits, arrival)
	c.unmute(turn != throttle.AtOnce)
	return turn == throttle.Refused
}

func (h head) arrival() throttle.Arrival {
	if h.Key == produceKey {
		return throttle.Arrival{ProduceBytes: h.size, Timeout: time.Duration(h.timeoutMs) * time.Millisecond, Unacknowledged: h.unacknowledged}
	}
	return throttle.Arrival{Fetch: kmsg.Key(h.Key) == kmsg.Fetch}
}

// mustWait reports whether a quota keeps a request of some size out of the batch that begins with first.
func (c *conn) mustWait(first *exchange, size int) bool {
	if !c.account.Limited() {
		return false
	}
	next := head{Header: wire.Header{Key: first.req.Key}, size: int32(size)}
	return c.account.ThrottleTime(first.req.Arrived, first.api.MutedBy()) > 0 || c.account.TakesTurns(next.arrival())
}

// charge charges a request before it runs. Charging with the response would let a whole pipeline pass.
func (c *conn) charge(x *exchange) {
	x.req.Quota = c.account
	handler.ChargeArrival(&x.req)
}

// mute stops reading until the client is within its quotas, or the connection drains. Responses are still sent meanwhile.
func (c *conn) mute(by throttle.Set) {
	if !c.account.Owes(by) {
		return
	}
	c.muted.Store(true)
	waited := false
	for c.account.Pause(c.waits, by) {
		c.bind()
		waited = true
	}
	c.unmute(waited)
}

func (c *conn) unmute(waited bool) {
	c.leftThrottled = c.leftThrottled || waited && c.clientGone()
	c.touch()
	c.muted.Store(false)
}

// idleFor is how long the client has been silent of its own accord.
func (c *conn) idleFor(now time.Duration) time.Duration {
	if c.muted.Load() {
		return 0
	}
	return now - time.Duration(c.active.Load())
}
