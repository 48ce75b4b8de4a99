package rules

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Every change of a partition's leader, ISR or replicas is made here, so this file keeps the invariants:
//
//  1. Each member of the ISR has every committed record. Only the leader adds members, once they have caught up. The controller
//     removes them, or makes a new leader the only one.
//  2. Each eligible leader replica (the ELR of KIP-966) has them too. A replica joins the ELR only by leaving an ISR that is then below
//     min.insync.replicas, and such an ISR commits nothing. The ELR is therefore emptied when the ISR reaches the minimum again,
//     and a replica that may have lost records is never in it.
//  3. The leader is in service and in the ISR. It is taken from the ISR, or from the ELR if the ISR is empty. By 1 and 2, such an
//     election loses no committed record.
//  4. Any other election is unclean (unclean.go). The leader is then the only replica in sync, and is marked as recovering.
//  5. A leader that is fit is replaced only after a notice (notices.go), which saves what it has acknowledged with acks=1.

// election selects which replicas an election may choose.
type election int

const (
	// electIfNeeded keeps the leader while it can lead, else takes the first replica that can.
	electIfNeeded election = iota
	// electPreferred takes the first replica if it can lead and is fit to.
	electPreferred
	// electUnclean does the same as electIfNeeded, but falls back to a replica outside the ISR; records may be lost.
	electUnclean
	// electForced is an unclean election that an operator asks for. It does not wait for replicas that are down.
	electForced
)

// change is the next state of a partition. A caller sets what it wants, and record makes that consistent, electing a leader as needed.
type change struct {
	m         *Manager
	topicID   uuid.UUID
	partition int32
	// was is the partition before the change.
	was *metadata.Partition
	// canLead reports whether a node is up and has the replica's directory.
	canLead    func(node int32) bool
	minISR     int
	elrEnabled bool

	election election
	// successor is elected if it is a valid leader; NoLeader for none.
	successor int32
	// mayLackRecords is a node that has crashed or lost its log, or NoLeader.
	mayLackRecords int32

	// The lists begin as those of was, and share their memory with the image. So they are replaced, and never changed in place.
	isr         []int32
	replicas    []int32
	removing    []int32
	adding      []int32
	elr         []int32
	lastKnown   []int32
	recovering  bool
	directories map[int32]uuid.UUID

	// mayEmptyISR allows an empty ISR even without the ELR feature, where the last member otherwise stays in it.
	mayEmptyISR bool
	// noticeServed allows a fit leader to be replaced. Otherwise it stays for now, and awaitsNotice is set.
	noticeServed, awaitsNotice bool
	// vouched is set by an unclean election of a tiered partition that can expect no more complete log than the new leader's; see
	// vouchesForLeader.
	vouched bool
}

// newChange starts an empty change for a partition.
func (m *Manager) newChange(t *metadata.Topic, partition int32, isInService func(int32) bool, minISR int) *change {
	p := t.Partitions[partition]
	return &change{
		m:              m,
		topicID:        t.ID,
		partition:      partition,
		was:            p,
		canLead:        func(node int32) bool { return isInService(node) && m.hasOnlineDirectory(node, directoryOf(p, node)) },
		minISR:         minISR,
		elrEnabled:     m.elrEnabled(),
		election:       electIfNeeded,
		successor:      metadata.NoLeader,
		mayLackRecords: metadata.NoLeader,
		isr:            p.ISR,
		replicas:       p.Replicas,
		removing:       p.RemovingReplicas,
		adding:         p.AddingReplicas,
		elr:            p.ELR,
		lastKnown:      p.LastKnownELR,
		recovering:     p.RecoveringUnclean,
	}
}

// setDirectory sets the directory of a node's replica.
func (c *change) setDirectory(node int32, dir uuid.UUID) {
	if c.directories == nil {
		c.directories = map[int32]uuid.UUID{}
	}
	c.directories[node] = dir
}

// record returns the record of the change, nil when nothing changes. The order matters: a reassignment that ends shrinks the ISR,
// the ISR decides on the ELR, and both decide who may lead.
func (c *change) record() *metarecord.PartitionChangeRecord {
	r := metarecord.NewPartitionChange(c.topicID, c.partition)
	c.completeReassignment()
	c.fillELR()
	c.elect(r)
	losesReplica := !containsAll(c.replicas, c.was.Replicas)
	if losesReplica && r.Leader == metarecord.NoLeaderChange {
		// Naming the leader again begins a new leader epoch, in which the removed replica cannot go on fetching.
		r.Leader = c.was.Leader
	}
	c.setISRAndELR(r)
	c.setLastKnownELR(r)
	c.setAssignment(r)
	if c.recovering != c.was.RecoveringUnclean {
		r.LeaderRecoveryState = metarecord.Recovered
		if c.recovering {
			r.LeaderRecoveryState = metarecord.Recovering
		}
	}
	if isNoChange(r) {
		return nil
	}
	return r
}

// decide returns the result of record as an interface value, which is nil if nothing changes.
func (c *change) decide() metarecord.Record {
	if r := c.record(); r != nil {
		return r
	}
	return nil
}

func isNoChange(r *metarecord.PartitionChangeRecord) bool {
	return r.ISR == nil && r.EligibleLeaderReplicas == nil && r.LastKnownELR == nil && r.Leader == metarecord.NoLeaderChange &&
		r.Replicas == nil && r.RemovingReplicas == nil && r.AddingReplicas == nil &&
		r.LeaderRecoveryState == metarecord.RecoveryNoChange && r.Directories == nil
}

// completeReassignment ends a reassignment whose new replicas are all in sync.
func (c *change) completeReassignment() {
	if len(c.removing) == 0 && len(c.adding) == 0 {
		return
	}
	isr := without(c.isr, c.removing)
	replicas := without(c.replicas, c.removing)
	if !containsAll(isr, c.adding) {
		return
	}
	removesLastInSync := len(c.removing) > 0 && (len(isr) == 0 || len(replicas) == 0)
	if removesLastInSync {
		return
	}
	// When there will be fewer replicas than before, all of them must be in sync.
	lowersFactor := len(c.adding) < len(c.removing)
	if lowersFactor && !containsAll(isr, replicas) {
		return
	}
	if slices.Contains(c.removing, c.was.Leader) && c.needsNotice() {
		c.giveNotice(metadata.NoLeader)
		return
	}
	if len(c.removing) > 0 {
		c.m.logger.Info("removing replicas, because a reassignment is complete", "topic_id", c.topicID.String(), "partition", c.partition,
			"nodes", c.removing, "in_sync", isr)
	}
	c.isr = isr
	c.replicas = replicas
	c.removing = nil
	c.adding = nil
}

// fillELR keeps the replicas that leave a small ISR as eligible leaders; see invariant 2.
func (c *change) fillELR() {
	if !c.elrEnabled {
		return
	}
	if len(c.isr) >= c.minISR {
		c.elr = nil
		return
	}
	candidates := slices.Concat(c.elr, c.was.ISR)
	slices.Sort(candidates)
	candidates = slices.Compact(candidates)
	c.elr = slices.DeleteFunc(candidates, func(n int32) bool {
		// A node removed by a reassignment is no longer a replica, whatever data it still holds.
		return n == c.mayLackRecords || slices.Contains(c.isr, n) || !slices.Contains(c.replicas, n)
	})
}

// elect chooses the leader, and puts it into the record unless the old one stays.
func (c *change) elect(r *metarecord.PartitionChangeRecord) {
	leader := c.electInSync()
	isUnclean := false
	if leader == metadata.NoLeader {
		leader = c.electOutOfSync()
		isUnclean = leader != metadata.NoLeader
	}
	if leader == c.was.Leader {
		return
	}
	if c.needsNotice() {
		c.giveNotice(leader)
		return
	}
	r.Leader = leader
	if slices.Contains(c.elr, leader) { // A leader is in the ISR, and no replica is in both lists.
		c.isr = []int32{leader}
		c.elr = without(c.elr, c.isr)
	}
	if !isUnclean {
		return
	}
	if len(c.replicas) > 1 { // With one replica there was no choice, and every crash would log every partition.
		c.m.logger.Warn("electing a leader that is not known to be in sync; records may be lost",
			"topic", c.m.image.Topic(c.topicID).Name, "partition", c.partition, "leader", leader)
	}
	r.ISR = []int32{leader}
	c.vouched = c.vouchesForLeader()
	if !c.was.RecoveringUnclean {
		r.LeaderRecoveryState = metarecord.Recovering
	}
}

// electInSync returns a valid leader, or NoLeader. It prefers the one that was asked for, then the current one, because a change
// interrupts clients, then one that is fit, and then any. Among equals, the order of the replicas decides.
func (c *change) electInSync() int32 {
	if c.isValidLeader(c.successor) {
		return c.successor
	}
	if c.election == electPreferred && c.isFitLeader(c.replicas[0]) {
		return c.replicas[0]
	}
	if c.isValidLeader(c.was.Leader) {
		return c.was.Leader
	}
	if i := c.indexOfFittest(c.replicas); i >= 0 {
		return c.replicas[i]
	}
	if i := slices.IndexFunc(c.replicas, c.isValidLeader); i >= 0 {
		return c.replicas[i]
	}
	return metadata.NoLeader
}

// isValidLeader reports whether a node can lead without losing committed records; see invariant 3.
func (c *change) isValidLeader(node int32) bool {
	complete := c.isr
	if len(c.isr) == 0 {
		complete = c.elr
	}
	return slices.Contains(complete, node) && c.canLead(node)
}

func (c *change) setISRAndELR(r *metarecord.PartitionChangeRecord) {
	electedUncleanly := r.ISR != nil // So far, only an unclean election has set the record's ISR.
	if electedUncleanly || !c.elrEnabled {
		// After an unclean election the leader's log is the truth, and nobody else is known to have it.
		c.elr = nil
	}
	if !slices.Equal(c.elr, c.was.ELR) {
		r.EligibleLeaderReplicas = listed(c.elr)
	}
	// Without an ELR, only the ISR can say who has every record. So its last member stays in it, although it is down.
	keepsLastMember := len(c.isr) == 0 && !c.elrEnabled && !c.mayEmptyISR
	if !electedUncleanly && !keepsLastMember && !slices.Equal(c.isr, c.was.ISR) {
		r.ISR = listed(c.isr)
	}
}

// setLastKnownELR records the last leader when the partition becomes leaderless, and clears it once there is a leader. A
// leader for which the election vouches is listed until it has recovered.
func (c *change) setLastKnownELR(r *metarecord.PartitionChangeRecord) {
	if !c.elrEnabled {
		return
	}
	hasLastKnown := len(c.was.LastKnownELR) > 0
	losesLeader := r.Leader == metarecord.NoLeader
	getsLeader := r.Leader >= 0
	endsRecovery := c.was.RecoveringUnclean && !c.recovering
	lastKnownLostItsLog := len(c.lastKnown) < len(c.was.LastKnownELR)
	switch {
	case losesLeader && !hasLastKnown:
		r.LastKnownELR = []int32{c.was.Leader}
	case c.vouched || c.keepsVouch(r.Leader):
		r.LastKnownELR = []int32{r.Leader}
	case hasLastKnown && (getsLeader || endsRecovery):
		r.LastKnownELR = []int32{}
	case lastKnownLostItsLog:
		r.LastKnownELR = listed(c.lastKnown)
	}
}

func (c *change) setAssignment(r *metarecord.PartitionChangeRecord) {
	directories := make([]uuid.UUID, len(c.replicas))
	for i, n := range c.replicas {
		dir, ok := c.directories[n]
		if !ok && slices.Contains(c.was.Replicas, n) {
			dir = directoryOf(c.was, n)
			ok = true
		}
		if !ok {
			dir = c.m.defaultDirectory(n)
		}
		directories[i] = dir
	}
	if !slices.Equal(directories, c.was.Directories) {
		r.Directories = directories
	}
	if !slices.Equal(c.replicas, c.was.Replicas) {
		r.Replicas = c.replicas
	}
	if !slices.Equal(c.removing, c.was.RemovingReplicas) {
		r.RemovingReplicas = listed(c.removing)
	}
	if !slices.Equal(c.adding, c.was.AddingReplicas) {
		r.AddingReplicas = listed(c.adding)
	}
}

// directoryOf returns the directory in which a node keeps its replica of a partition.
func directoryOf(p *metadata.Partition, node int32) uuid.UUID {
	if i := slices.Index(p.Replicas, node); i >= 0 && i < len(p.Directories) {
		return p.Directories[i]
	}
	return uuid.MigratingDir
}

// listed returns the list, or an empty one for nil. In a record, nil means no change.
func listed(list []int32) []int32 {
	if list == nil {
		return []int32{}
	}
	return list
}

// without returns the list without some nodes.
func without(list, out []int32) []int32 {
	return slices.DeleteFunc(append([]int32{}, list...), func(n int32) bool { return slices.Contains(out, n) })
}

func containsAll(list, all []int32) bool {
	return !slices.ContainsFunc(all, func(n int32) bool { return !slices.Contains(list, n) })
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
