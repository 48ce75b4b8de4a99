package partition

import (
	"errors"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// A mirror is a topic whose batches are copied from another cluster, with their offsets and leader epochs. A topic that is restored from
// a recovery point is filled in the same way. Clients cannot write to a mirror. When it ends, as by a promotion, each partition is
// sealed: the metadata records its SealEpoch, the first leader epoch of this cluster's own records. A fenced topic is the other side of
// such a move: it takes no writes because another cluster takes it over.

// These are also the messages that producers get.
var (
	ErrPromoting = errors.New("the topic is a mirror that is being promoted; writes are accepted as soon as that is done")
	ErrRestoring = errors.New("the topic is being restored; writes are accepted as soon as that is done")
	ErrFenced    = errors.New("the topic is fenced, because another cluster takes it over; send writes to that cluster")
)

// Mirror is what the metadata says about a partition as a mirror, and decides what follows from that.
type Mirror struct {
	// Topic is nil unless the topic is or was a mirror, or is fenced.
	*mirror.Topic
	// Own is this partition's part of Topic.
	Own    mirror.Partition
	number int32
}

// MirrorOf returns one partition's part of a topic's state, which may be nil.
func MirrorOf(t *mirror.Topic, number int32) Mirror {
	if t == nil {
		return Mirror{}
	}
	return Mirror{Topic: t, Own: t.Partitions[number], number: number}
}

// HasEnded reports whether the partition was a mirror, and has been sealed.
func (m *Mirror) HasEnded() bool { return !m.IsMirror() && m.Own.SealEpoch != 0 }

// DueCut returns the offset at which an operator wants the log cut, if a registration makes this replica the one to do it.
func (m *Mirror) DueCut(p *Partition, reg *metadata.Partition) *int64 {
	if reg.Leader != p.config.Self || reg.PartitionEpoch < p.PartitionEpoch() {
		return nil
	}
	return m.Own.CutOffset
}

// End returns the offset after the last mirrored record. endBefore finds where the log's epochs below a given one end.
func (m *Mirror) End(p *Partition, endBefore func(epoch int32) int64) int64 {
	if m.IsMirror() {
		return p.LogEnd()
	}
	if !m.HasEnded() {
		return 0
	}
	end := endBefore(m.Own.SealEpoch)
	if m.Own.End != nil && end <= p.LogStart() {
		return min(end, m.Own.End.Offset) // The mirrored records have been deleted, and their epochs with them.
	}
	return end
}

// Admit refuses a write that the topic's state does not allow. The write has mirrored batches, or a transaction's marker, or else a
// client's records. A state that will pass answers NOT_ENOUGH_REPLICAS, because producers retry that.
func (m *Mirror) Admit(name fmt.Stringer, mirrored, marker bool) error {
	switch {
	case mirrored && !m.Copies(m.number):
		return errcode.PolicyViolation.Errorf("%s is not a mirror that is being copied", name)
	case mirrored:
		return nil
	case m.Restoring() != nil && !marker:
		return errcode.NotEnoughReplicas.Wrap(ErrRestoring)
	case m.RefusesClients(), m.IsMirror() && marker:
		return errcode.PolicyViolation.Errorf("The topic is a read-only mirror of the link '%s'. "+
			"Write to the source, or promote the mirror.", m.Link)
	case !m.HoldsClients():
		return nil
	case m.State != mirror.Fenced:
		return errcode.NotEnoughReplicas.Wrap(ErrPromoting)
	case !marker: // The open transactions must be able to end.
		return errcode.NotEnoughReplicas.Wrap(ErrFenced)
	}
	return nil
}

// SetMirror says whether the log may have only a source cluster's batches, from the next BecomeLeader on. The leader's own epoch is
// then kept out of the log's history, because the batches that follow have lower ones.
func (p *Partition) SetMirror(mirror bool) { p.mirror = mirror }

// Settled reports whether no replica that could be elected has records that this leader lacks. The high watermark does not say so:
// a follower keeps an earlier leader's uncommitted records until it fetches from this one.
func (p *Partition) Settled() bool {
	if p.role != Leading || p.UnderMinISR() {
		return false
	}
	for i := range p.followers {
		if f := &p.followers[i]; p.inMaximalISR(f.id) && !f.compared {
			return false
		}
	}
	return true
}

// DistrustsTail reports whether a mirror's replica must drop its uncommitted records before it takes a registration. That is so if there
// is a new leader, and the replica is neither in sync nor an eligible leader. It may then have missed leaders that copied other batches
// with the same offsets and epochs, so a comparison of epochs would not show that the logs differ.
func (p *Partition) DistrustsTail(reg *metadata.Partition) bool {
	return reg.Leader != metadata.NoLeader && reg.LeaderEpoch > p.leaderEpoch &&
		!slices.Contains(reg.ISR, p.config.Self) && !slices.Contains(reg.ELR, p.config.Self)
}
