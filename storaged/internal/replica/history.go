package replica

import (
	"fmt"

	"chancery.example/chancery.git/storaged/internal/log"
)

// leaveTier deals with the history of a topic that is not tiered. Only the leader gives records up, because followers take over its
// log start offset, and only those that local retention has deleted. Package refill fetches the rest.
func (r *Replica) leaveTier() error {
	if r.Tiered() {
		return nil
	}
	// The remote records may now be deleted. If tiering is re-enabled, the remote end offset must be reported again.
	r.forgetTier()
	if !r.View().Leads() || !r.Log().Config().RemoteLogDeleteOnDisable || !r.Log().HistoryExpired() {
		return r.Log().KeepHistory()
	}
	moved, err := r.Log().DropRemote()
	if moved && err == nil {
		r.startMoved()
	}
	return err
}

// LacksHistory reports whether the log starts before its local part, although the topic is not tiered.
func (r *Replica) LacksHistory() bool {
	v := r.View()
	return v.LogStart < v.LocalStart && !v.Failed && !r.Tiered()
}

// LocalRetention returns the limits that held while the topic was last tiered, or the current ones if that was before a restart.
func (r *Replica) LocalRetention() (maxMs, maxBytes int64) {
	if c := r.tieredConfig.Load(); c != nil {
		return c.LocalRetention()
	}
	return r.Log().Config().LocalRetention()
}

// GiveUpHistory moves a leader's log start up to an offset below which nothing is within local retention.
func (r *Replica) GiveUpHistory(leaderEpoch int32, start int64) error {
	return r.Write(func() error {
		if v := r.View(); !v.Leads() || v.LeaderEpoch != leaderEpoch || !r.LacksHistory() {
			return log.ErrCleaningAborted
		}
		if start <= r.machine.LogStart() {
			return nil
		}
		r.env.Logger.Info("discarding the records that are past local retention, because the topic is no longer tiered",
			"partition", r.String(), "from", r.machine.LogStart(), "to", start)
		if err := r.Log().SetLogStartOffset(start); err != nil {
			return fmt.Errorf("move log start to %d: %w", start, err)
		}
		r.startMoved()
		return nil
	})
}

// AddHistory commits a refill.
func (r *Replica) AddHistory(refill *log.Refill) error {
	return r.Write(func() error {
		defer r.publish()
		return refill.Commit()
	})
}
