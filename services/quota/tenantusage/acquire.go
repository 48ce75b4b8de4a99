package tenantusage

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// acquireTimeout is how long Acquire waits for fresh totals before it decides by the last ones.
const acquireTimeout = time.Second

// claim is a call of Acquire that waits for totals.
type claim struct {
	limit   tenant.Limit
	maximum int64
	// decided is closed under the tally's lock, when err is set.
	decided chan struct{}
	err     error
}

func (c *claim) isDecided() bool {
	select {
	case <-c.decided:
		return true
	default:
		return false
	}
}

// Acquire adds one, or fails with POLICY_VIOLATION. Unlike Check it is exact over all processes, and may wait for that.
//
// Near a limit it reports its claim before it decides. Of two processes that want the last unit, the later one then sees the
// claim of the earlier one.
func (t *Tally) Acquire(ctx context.Context, l tenant.Limit) error {
	limit := t.Limit(l)
	t.mu.Lock()
	defer t.mu.Unlock()
	needsTotals := t.own[l] < limit && (t.isNews(l, limit) || isClose(t.used(l), limit))
	if !needsTotals {
		return t.admit(l, limit)
	}
	c := &claim{limit: l, maximum: limit, decided: make(chan struct{})}
	t.waiting = append(t.waiting, c)
	t.meter.hurry()
	t.mu.Unlock()
	select {
	case <-c.decided:
	case <-time.After(acquireTimeout):
	case <-ctx.Done():
	}
	t.mu.Lock()
	t.decide(c)
	return c.err
}

// decideSent ends a report. Its claims are decided by its own totals: later ones could hold the claims of a process that has given way
// to these, and then both would refuse.
func (t *Tally) decideSent() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.sent {
		t.decide(c)
	}
	t.sent = nil
}

// decide needs t.mu. The first decision stands.
func (t *Tally) decide(c *claim) {
	if c.isDecided() {
		return
	}
	c.err = t.admit(c.limit, c.maximum)
	close(c.decided)
	t.meter.hurry() // A refused claim must not keep others out.
}

// admit needs t.mu.
func (t *Tally) admit(l tenant.Limit, limit int64) error {
	if limit > 0 && t.used(l) >= limit {
		return t.refuse(l, limit, 1)
	}
	t.own[l]++
	return nil
}
