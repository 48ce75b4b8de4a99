package node

import (
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// sampled returns a callback that also tells the budgets of moves how long an append took, for some appends.
func (n *Node) sampled(arrived time.Time, done func(*storage.AppendResult)) func(*storage.AppendResult) {
	copies := n.replicas.Copies()
	if !copies.Samples(arrived) {
		return done
	}
	return func(res *storage.AppendResult) {
		done(res)
		now := time.Now()
		copies.Appended(now, now.Sub(arrived))
	}
}

// awaitsTurn reports whether to withhold records from a replica that the balancer adds. If so, the entry is woken at its turn.
func (e *sessionEntry) awaitsTurn(r *replica.Replica, follower int32) bool {
	c := e.session.node.replicas.Copies().To(r.Key(), follower)
	if c == nil {
		return false
	}
	now := time.Now()
	wait := c.Wait(now, e.position.FetchOffset, r.View().LogEnd)
	if wait > 0 && !now.Before(e.turn) {
		e.turn = now.Add(wait)
		time.AfterFunc(wait, func() { e.Woken(false) })
	}
	return wait > 0
}
