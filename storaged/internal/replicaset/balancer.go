package replicaset

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/catchup"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/reconcile"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// The controller's balancer moves replicas, and records each of its moves as a mark in the metadata. This file acts on the marks: it has
// the copying of new replicas paced (package catchup), and starts and cancels the moves between this node's own directories.

// dirMoveInterval is how often the moves between directories are compared with the balancer's marks.
const dirMoveInterval = 500 * time.Millisecond

// Copies returns the accounts of the balancer's moves.
func (s *Set) Copies() *catchup.Set { return s.copies }

// trackAdditions tells package catchup which replicas the balancer is adding, and at what rates they may copy. It runs before the
// replicas take their new roles, so that a new replica's first fetch is paced already.
func (s *Set) trackAdditions() {
	image := s.Newest()
	config := s.Config()
	var additions []catchup.Addition
	for k, mark := range metadata.BalancerMoves(image) {
		if mark.Dir != nil {
			additions = append(additions, catchup.Addition{Key: k, Leader: mark.Dir.Node, Follower: catchup.OtherDirectory, Urgency: mark.Urgency})
			continue
		}
		p := image.Partition(k.TopicID, k.Partition)
		// A move restores redundancy if it replaces a replica that is out of sync. The goal alone does not tell, because a node that is
		// down may also be drained.
		restores := mark.Goal == balance.Rebuild || slices.ContainsFunc(p.RemovingReplicas, func(id int32) bool { return !slices.Contains(p.ISR, id) })
		for _, id := range p.AddingReplicas {
			if !slices.Contains(p.ISR, id) {
				additions = append(additions, catchup.Addition{Key: k, Leader: p.Leader, Follower: id, Urgency: mark.Urgency, Restores: restores})
			}
		}
	}
	changed := s.copies.Update(time.Now(), additions, catchup.Limits{
		Floor:       configdef.BalancerMoveMinBytesPerSecond.Of(config),
		SendCeiling: configdef.LeaderReplicationThrottledRate.Of(config), ReceiveCeiling: configdef.FollowerReplicationThrottledRate.Of(config),
	})
	for _, k := range changed {
		s.fetchers.Regroup(k)
	}
}

// charge counts a replica towards its tenant's storage, unless it is the extra one of a reassignment.
func (s *Set) charge(r *replica.Replica, p *metadata.Partition) {
	if l := r.Log(); l != nil {
		s.o.Charge(l.Dir(), !slices.Contains(p.AddingReplicas, s.o.ID))
	}
}

// dirMoves follows the marks that ask this node to move a replica to another of its directories. One task owns it: starting and
// cancelling a move touch the disks, which applying metadata must not wait for.
type dirMoves struct {
	set *Set
	// asked has the destination of each marked move.
	asked map[kafka.TopicIDPartition]uuid.UUID
}

// follow starts the moves that are marked, and cancels those whose mark has gone. It does nothing while a disk hangs.
func (m *dirMoves) follow() {
	s := m.set
	image := m.set.Applied()
	if s.anyHangs() {
		return
	}
	before := m.asked
	m.asked = map[kafka.TopicIDPartition]uuid.UUID{}
	for k, mark := range metadata.BalancerMoves(image) {
		if mark.Dir != nil && mark.Dir.Node == s.o.ID {
			m.asked[k] = mark.Dir.Directory()
			m.begin(k, mark.Dir, before[k] != m.asked[k])
		}
	}
	for k, dir := range before {
		// The mark also goes when the controller has accepted the directory, and the move is about to end.
		p := image.Partition(k.TopicID, k.Partition)
		to := s.moves.To(k)
		if m.asked[k] != dir && p != nil && reconcile.AssignedDir(p, s.o.ID) != dir && to != nil && to.ID() == dir {
			awaitUnless(inBackground(func() { s.moves.Cancel(k) }), s.anyHangs)
		}
	}
}

// begin starts a marked move, unless it is running or done. Each call of follow tries again, so a failure is logged only if first is set.
func (m *dirMoves) begin(k kafka.TopicIDPartition, mark *balance.DirMove, first bool) {
	s := m.set
	dirs := m.set.Dirs()
	r := s.Lookup(k)
	i := slices.IndexFunc(dirs, func(d *logdir.Dir) bool { return d.ID() == mark.Directory() })
	if r == nil || i < 0 || r.Dir() == dirs[i] || s.moves.To(k) == dirs[i] {
		return
	}
	awaitUnless(inBackground(func() {
		if err := s.MoveReplica(r.Topic(), k.Partition, dirs[i].Path()); err != nil && first {
			s.o.Logger.Warn("cannot move a replica as the balancer asks", "partition", r.String(), "to", dirs[i].Path(), "error", err)
		}
	}), s.anyHangs)
}
