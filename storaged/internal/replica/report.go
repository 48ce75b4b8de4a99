package replica

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/storaged/internal/log"
)

// ReportLog describes the log for the controller, and reports whether the controller needs to know: to choose a leader, to stop
// trusting a replica that was lost, or to raise the leader epoch above those in the log. It does not wait for the replica's loop.
func (r *Replica) ReportLog(image metadata.Reader) (heartbeat.Log, bool) {
	p := image.Partition(r.key.TopicID, r.key.Partition)
	if p == nil {
		return heartbeat.Log{}, false
	}
	v := r.View()
	l := r.Log()
	out := heartbeat.Log{TopicIDPartition: r.key, LeaderEpoch: v.LeaderEpoch, LastEpoch: -1, HighestEpoch: -1, Offline: v.Failed}
	if !v.Failed {
		out.EndOffset = v.LogEnd
		out.HighestEpoch = l.HighestEpoch()
		out.Lost = l.Losses().Lost()
	}
	if p.Leader != metadata.NoLeader && out.HighestEpoch <= p.LeaderEpoch && (!out.Lost || !slices.Contains(p.ELR, r.env.Machine.Self)) {
		return out, false
	}
	if !v.Failed {
		out.LastEpoch = l.EpochForOffset(v.LogEnd - 1)
	}
	return out, true
}

// noteInSync removes the mark of a lost log once the replica has everything that its leader has. If it is that leader itself, and
// has not got its records back, the loss is the partition's. So it is if a follower is in sync and still short: a stale replica leads.
func (r *Replica) noteInSync(self int32, reg *metadata.Partition) {
	if !r.usable() || reg.Leader == metadata.NoLeader || !slices.Contains(reg.ISR, self) {
		return
	}
	var err error
	losses := r.Log().Losses()
	if (len(reg.ISR) == 1 || losses.Short()) && r.lacksLostRecords() {
		const message = "the last copy of some records is lost, and new records get their offsets; see docs/runbooks/lost-records.md"
		r.env.Logger.Error(message, "partition", r.String(), "end", r.Log().LogEndOffset(), "high_watermark", losses.CommittedEnd())
		err = losses.MarkLostAll()
	}
	if err == nil {
		err = losses.ClearLost()
	}
	if err != nil {
		r.fail(err)
	}
}

// lacksLostRecords reports whether a lost log is still without records that it had, and that only other replicas could give it.
func (r *Replica) lacksLostRecords() bool {
	losses := r.Log().Losses()
	end := r.Log().LogEndOffset()
	switch {
	case !losses.Lost():
		return false
	case losses.CommittedEnd() == log.UnknownEnd:
		return end == 0
	}
	return end < losses.CommittedEnd() && !r.mirror.IsMirror() // A mirror copies them from its source again.
}

// AcceptLosses ends the report that the partition has lost records, if the operator has named that loss.
func (r *Replica) AcceptLosses(accepted []configdef.Loss) {
	if l := r.Log(); l == nil || !l.Losses().LostAll() || !slices.Contains(accepted, configdef.LossOfAll(r.Name())) {
		return
	}
	r.post(event{do: func() {
		if !r.usable() {
			return
		}
		if err := r.Log().Losses().AcceptLostAll(); err != nil {
			r.fail(err)
		}
		if p := r.env.Image().Partition(r.key.TopicID, r.key.Partition); p != nil && p.RecoveringUnclean && r.Tiered() {
			r.apply(r.machine.ReportRecovered())
		}
	}})
}
