package replica

import (
	"slices"
	"sync/atomic"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
)

// handover keeps a planned change of leader from losing what was acknowledged with acks=1, which the followers may not have yet. The
// controller first gives the leader a notice. From then on, appends with acks=1 wait for the followers too. Once the followers have all
// that was acknowledged before, the leader reports that it is ready to be replaced. The loop owns all of handover but readyNotice.
type handover struct {
	// notice is the controller's word that this leader is about to be replaced.
	notice metadata.Stamp
	// readyNotice is the offset of the last notice for which the followers have caught up.
	readyNotice atomic.Int64
	// promisedTo is the end of the last append that was acknowledged with acks=1 in this leadership.
	promisedTo int64
	// promisedEarlier is the same for the leaderships that have ended, as far as the log still has those records.
	promisedEarlier int64
	// held are the appends with acks=1 that wait for the followers.
	held []waitingAck
	// waiters are called when the followers have reached promisedTo, or the leadership ends.
	waiters []func()
}

// release returns the held appends that the followers have, and calls the waiters if their time has come.
func (h *handover) release(copiedTo int64) (copied []waitingAck) {
	h.held = slices.DeleteFunc(h.held, func(w waitingAck) bool {
		if w.offset <= copiedTo {
			copied = append(copied, w)
		}
		return w.offset <= copiedTo
	})
	if h.promisedTo <= max(copiedTo, 0) {
		h.wake()
	}
	return copied
}

func (h *handover) wake() {
	for _, done := range h.waiters {
		done()
	}
	h.waiters = nil
}

// end fails the held appends of a replica that no longer leads.
func (h *handover) end(fail func(*storage.PartitionAppendResult)) {
	for _, w := range h.held {
		w.op.settle(w.index, fail)
	}
	h.promisedEarlier = max(h.promisedEarlier, h.promisedTo)
	h.held = nil
	h.promisedTo = 0
	h.wake()
}

// Leave makes all leaders of a node that shuts down behave as under a notice.
func (e *Env) Leave() { e.leaving.Store(true) }

// PrepareHandover takes a notice, or with the zero Stamp its end. It calls report from the loop once ReadyNotice has the notice's offset.
func (r *Replica) PrepareHandover(notice metadata.Stamp, report func()) {
	r.post(event{do: func() {
		r.handover.notice = notice
		// If the notice has ended and this replica still leads, its producers need not wait for the followers any longer.
		held := r.handover.held
		r.handover.held = nil
		for _, w := range held {
			r.settleAsLeader(w)
		}
	}})
	if notice.Offset == 0 {
		return
	}
	r.WhenCopied(func() {
		r.handover.readyNotice.Store(notice.Offset)
		report()
	})
}

// ReadyNotice returns the offset of the last notice for which the in-sync replicas have everything that was acknowledged.
func (r *Replica) ReadyNotice() int64 { return r.handover.readyNotice.Load() }

// WhenCopied calls done from the loop once the in-sync replicas have everything that was acknowledged, or the leadership has ended.
func (r *Replica) WhenCopied(done func()) {
	r.post(event{do: func() {
		r.handover.waiters = append(r.handover.waiters, done)
		r.advanceHandover()
	}})
}

// DropLaggingSuccessors proposes an ISR without the followers that lack acknowledged records which another follower has. It calls
// done from the loop once they have left it.
func (r *Replica) DropLaggingSuccessors(done func()) {
	r.post(event{do: func() {
		h := &r.handover
		if best := r.machine.BestFollowerEnd(); max(best, 0) < h.promisedTo {
			r.env.Logger.Warn("no follower has caught up in time for the shutdown; records that were acknowledged with acks=1 may be lost",
				"partition", r.String(), "from", best, "to", h.promisedTo)
			h.promisedTo = best
		}
		r.apply(r.machine.ShrinkISRTo(h.promisedTo))
	}})
	r.WhenCopied(done)
}

func (r *Replica) isHandingOver() bool {
	notice := r.handover.notice
	return r.env.leaving.Load() || notice.Offset != 0 && notice.LeaderEpoch == r.machine.LeaderEpoch()
}

// settleAsLeader answers an append with acks=1 or 0. During a handover, one with acks=1 first waits for the followers.
func (r *Replica) settleAsLeader(w waitingAck) {
	h := &r.handover
	if w.op.req.Acks == storage.AcksLeader {
		if r.isHandingOver() && w.offset > r.machine.CopiedTo() {
			h.held = append(h.held, w)
			w.op.replicating(w.index)
			return
		}
		h.promisedTo = max(h.promisedTo, w.offset)
	}
	r.settleWhenSynced(w)
}

// advanceHandover follows any progress of a follower, and any change of the ISR.
func (r *Replica) advanceHandover() {
	if len(r.handover.held) == 0 && len(r.handover.waiters) == 0 {
		return
	}
	for _, w := range r.handover.release(r.machine.CopiedTo()) {
		r.settleAsLeader(w)
	}
}
