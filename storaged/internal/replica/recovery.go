package replica

import (
	"cmp"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/partition"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// A leader that was elected out of sync may lack records that are in the remote tier. Its first append would reuse their offsets, and
// its followers would truncate them. So it stays idle until it knows. The controller keeps the partition in Kafka's leader recovery state
// until the leader's first ISR proposal, so a restart in between leads to the same wait.

// Recovery is an election that the replica has not acted on yet; immutable.
type Recovery struct {
	*metadata.Partition
	mirror *mirror.Topic
}

// Recovery returns nil unless the replica waits to lead.
func (r *Replica) Recovery() *Recovery { return r.recovery.Load() }

// noteReassignment marks the log of a leader that was elected out of sync as lost, so that it waits for tiering's answer without a
// timeout. It does so in two cases, in which a reassignment would hide that the log may lack the remote history:
//
//   - The replica was still being added, so it never had the history. The previous registration counts too, because the election can end
//     the move. The mark is not set when the move begins, because each move of an empty partition would then look like a loss.
//   - The other replicas are removed while the leader waits. It would then pass for an only replica that has merely crashed.
func (r *Replica) noteReassignment(self int32, reg *metadata.Partition) {
	before := cmp.Or(r.registration, reg)
	r.registration = reg
	elected := reg.Leader == self && reg.RecoveringUnclean && r.machine.Role() != partition.Leading
	if !elected || !r.usable() || !r.Tiered() || reg.HasVouchedLeader() {
		return
	}
	added := slices.Contains(before.AddingReplicas, self) || slices.Contains(reg.AddingReplicas, self)
	leftAlone := len(before.Replicas) > 1 && len(reg.Replicas) == 1 && !r.Log().Config().UncleanLeaderElectionEnable
	if !added && !leftAlone {
		return
	}
	if err := r.Log().Losses().MarkLost(); err != nil {
		r.fail(err)
	}
}

// mustRecover reports whether this replica, which a registration names the leader, must first ask tiering where the remote segments end.
// Only a tiered log after an unclean election must, and not if this replica has led without interruption.
func (r *Replica) mustRecover(reg *metadata.Partition, state *mirror.Topic) bool {
	stillLeads := r.machine.Role() == partition.Leading && reg.LeaderEpoch <= r.machine.LeaderEpoch()+1
	if r.env.Recover == nil || !r.Tiered() || stillLeads || state.Restoring() != nil {
		return false
	}
	if m := partition.MirrorOf(state, r.key.Partition); m.IsMirror() || m.HasEnded() && m.Own.End == nil {
		// Later segments may hold what was cut on request. A mirror that is merely behind or short copies from its source.
		losses := r.Log().Losses()
		return reg.RecoveringUnclean && losses.Lost() && !losses.Short()
	}
	return reg.RecoveringUnclean
}

// beginRecovery applies the registration as if it named no leader, so that the replica serves nobody, and has the host ask tiering. The
// host then calls EndRecovery.
func (r *Replica) beginRecovery(reg *metadata.Partition, state *mirror.Topic) {
	leaderless := *reg
	leaderless.Leader = metadata.NoLeader
	r.takeRole(r.env.Machine.Self, &leaderless, state)
	r.recovery.Store(&Recovery{reg, state})
	r.env.Recover(r)
}

// EndRecovery makes the replica the leader, unless the recovery is outdated. If at is set, the log first restarts there. Every
// transaction that began below stable is known to have ended. The channel is closed when that is done.
func (r *Replica) EndRecovery(recovery *Recovery, at *log.LocalStart, stable int64) <-chan struct{} {
	return r.begin(func() {
		if !r.recovery.CompareAndSwap(recovery, nil) || !r.usable() {
			return
		}
		continues := at != nil && r.Tiered()
		var err error
		if continues {
			err = r.continueAt(*at)
		} else {
			err = r.abortBelow(stable)
		}
		if err != nil {
			r.fail(fmt.Errorf("recover from an unclean election: %w", err))
		}
		if r.failed {
			return
		}
		r.takeRole(r.env.Machine.Self, recovery.Partition, recovery.mirror)
		// A partition that has lost records stays in the recovery state until that is accepted, which keeps its strays.
		// A move would then never end.
		if continues || !r.Log().Losses().LostAll() || len(recovery.AddingReplicas) > 0 {
			r.apply(r.machine.ReportRecovered())
		}
	})
}

// continueAt restarts the log behind the remote tier. A crash in the middle may leave it there without its producers, so it counts as
// lost until it leads.
func (r *Replica) continueAt(at log.LocalStart) error {
	r.env.Logger.Warn("the partition goes on behind its last remote segment, and any later records are lost; see docs/runbooks/lost-records.md",
		"partition", r.String(), "own_end", r.machine.LogEnd(), "start", at.LogStart, "end", at.LocalStart)
	if err := r.Log().Losses().MarkLost(); err != nil {
		return err
	}
	if err := r.Log().Losses().MarkLostAll(); err != nil {
		return err
	}
	r.restartBehindTier(r.machine.LeaderEpoch(), at)
	if r.failed {
		return nil
	}
	if err := r.abortBelow(at.LocalStart); err != nil {
		return err
	}
	return r.Log().Sync()
}

// abortBelow aborts the open transactions that began below an offset. Their markers are lost, and no coordinator sends them again. Left
// open, they would block read_committed, or be committed with their producer's next transaction. The markers precede the leadership, so
// that no follower joins the ISR without them.
func (r *Replica) abortBelow(stable int64) error {
	open := slices.DeleteFunc(r.Log().Producers().OpenTransactions(), func(p producerstate.Producer) bool { return p.TxnStart >= stable })
	if len(open) == 0 || r.mirror.IsMirror() { // A mirror copies the markers from its source.
		return nil
	}
	r.env.Logger.Warn("aborting the transactions whose outcome is lost", "partition", r.String(), "count", len(open))
	if err := r.Log().AssignEpochStart(r.machine.LeaderEpoch(), r.machine.LogEnd()); err != nil {
		return err
	}
	now := r.env.now()
	r.appendAborts(now, open, now.UnixMilli())
	return nil
}
