package replica

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka/configdef"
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
		out.Lost = l.Losses().Lost() && v.LogEnd == 0
	}
	if p.Leader != metadata.NoLeader && out.HighestEpoch <= p.LeaderEpoch && (!out.Lost || !slices.Contains(p.ELR, r.env.Machine.Self)) {
		return out, false
	}
	if !v.Failed {
		out.LastEpoch = l.EpochForOffset(v.LogEnd - 1)
	}
	return out, true
}

// noteInSync removes the mark of a lost log once the replica has everything that its leader has. If it is that leader itself, with
// nothing, the loss is the partition's.
func (r *Replica) noteInSync(self int32, reg *metadata.Partition) {
	if !r.usable() || reg.Leader == metadata.NoLeader || !slices.Contains(reg.ISR, self) {
		return
	}
	var err error
	if l := r.Log(); l.Losses().Lost() && len(reg.ISR) == 1 && l.LogEndOffset() == 0 {
		r.env.Logger.Error("the last copy of a partition is lost, and it begins again at offset 0; see docs/runbooks/lost-records.md",
			"partition", r.String())
		err = l.Losses().MarkLostAll()
	}
	if err == nil {
		err = r.Log().Losses().ClearLost()
	}
	if err != nil {
		r.fail(err)
	}
}

// AcceptLosses ends the report that the partition has lost all its records, if the operator has named that loss.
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
