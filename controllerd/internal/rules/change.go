package rules

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// election selects which replicas an election may choose.
type election int

const (
	// The zero value keeps the leader while it can lead, else takes the first replica that can.
	_ election = iota
	// electPreferred takes the first replica if it can lead and is fit to.
	electPreferred
	// electUnclean does the same as the zero value, but falls back to a replica outside the ISR; records may be lost.
	electUnclean
	// electForced is an unclean election that an operator asks for. It does not wait for replicas that are down.
	electForced
)

// change turns the target state set on it into a consistent partition change record, electing a leader as needed.
type change struct {
	m         *Manager
	topicID   uuid.UUID
	partition int32
	was       *metadata.Partition
	// canLead reports whether a node is up and has the replica's directory.
	canLead    func(node int32) bool
	minISR     int
	elrEnabled bool

	election election
	// successor is elected if it is a valid leader; NoLeader for none.
	successor int32
	// unclean is a node that may have lost acknowledged records, or NoLeader.
	unclean     int32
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
	// vouched is set by an election out of sync; see vouchesForLeader.
	vouched bool
}

// newChange starts an empty change for a partition.
func (m *Manager) newChange(t *metadata.Topic, partition int32, canLead func(int32) bool, minISR int) *change {
	p := t.Partitions[partition]
	return &change{
		m:          m,
		topicID:    t.ID,
		partition:  partition,
		was:        p,
		canLead:    func(node int32) bool { return canLead(node) && m.hasOnlineDirectory(node, directoryOf(p, node)) },
		minISR:     minISR,
		elrEnabled: m.elrEnabled(),
		successor:  metadata.NoLeader,
		unclean:    metadata.NoLeader,
		isr:        p.ISR,
		replicas:   p.Replicas,
		removing:   p.RemovingReplicas,
		adding:     p.AddingReplicas,
		elr:        p.ELR,
		lastKnown:  p.LastKnownELR,
		recovering: p.RecoveringUnclean,
	}
}

// setDirectory sets the directory of a node's replica.
func (c *change) setDirectory(node int32, dir uuid.UUID) {
	if c.directories == nil {
		c.directories = map[int32]uuid.UUID{}
	}
	c.directories[node] = dir
}

// record returns the record of the change, nil when nothing changes.
func (c *change) record() *metarecord.PartitionChangeRecord {
	r := metarecord.NewPartitionChange(c.topicID, c.partition)
	c.completeReassignment()
	c.fillELR()
	c.elect(r)
	if r.Leader == metarecord.NoLeaderChange && !containsAll(c.replicas, c.was.Replicas) {
		// A replica that is taken away must not continue as a follower of this epoch.
		r.Leader = c.was.Leader
	}
	c.setELR(r)
	if r.ISR == nil && (len(c.isr) > 0 || c.elrEnabled || c.mayEmptyISR) && !slices.Equal(c.isr, c.was.ISR) {
		r.ISR = listed(c.isr)
	}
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

// decide is record for callers that take any kind of record.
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
	if len(c.removing) > 0 && (len(isr) == 0 || len(replicas) == 0) || !containsAll(isr, c.adding) {
		return
	}
	// When there will be fewer replicas than before, all of them must be in sync.
	if len(c.adding) < len(c.removing) && !containsAll(isr, replicas) {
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

// fillELR keeps the replicas that leave a small ISR as eligible leaders: they have every acknowledged record.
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
		return n == c.unclean || slices.Contains(c.isr, n) || !slices.Contains(c.replicas, n)
	})
}

func (c *change) elect(r *metarecord.PartitionChangeRecord) {
	leader := c.electInSync()
	unclean := false
	if leader == metadata.NoLeader {
		leader = c.electOutOfSync()
		unclean = leader != metadata.NoLeader
	}
	if leader == c.was.Leader {
		return
	}
	if c.needsNotice() {
		c.giveNotice(leader)
		return
	}
	if unclean && len(c.replicas) > 1 { // With one replica there was no choice, and every crash would log every partition.
		c.m.logger.Warn("electing a leader that is not known to be in sync; records may be lost",
			"topic", c.m.image.Topic(c.topicID).Name, "partition", c.partition, "leader", leader)
	}
	if slices.Contains(c.elr, leader) {
		c.isr = []int32{leader}
		c.elr = without(c.elr, c.isr)
	}
	r.Leader = leader
	if unclean {
		r.ISR = []int32{leader}
		c.vouched = c.vouchesForLeader()
		if !c.was.RecoveringUnclean {
			r.LeaderRecoveryState = metarecord.Recovering
		}
	}
}

// electInSync returns a replica that has every acknowledged record and can lead, or NoLeader.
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

// isValidLeader reports whether a node can lead without losing acknowledged records.
func (c *change) isValidLeader(node int32) bool {
	return (slices.Contains(c.isr, node) || len(c.isr) == 0 && slices.Contains(c.elr, node)) && c.canLead(node)
}

func (c *change) setELR(r *metarecord.PartitionChangeRecord) {
	if r.ISR != nil || !c.elrEnabled {
		// After an unclean election nobody else is known to have every record.
		c.elr = nil
	}
	if !slices.Equal(c.elr, c.was.ELR) {
		r.EligibleLeaderReplicas = listed(c.elr)
	}
}

// setLastKnownELR records the last leader when the partition becomes leaderless, and clears it once there is a leader. A
// leader for which the election vouches is listed until it has recovered.
func (c *change) setLastKnownELR(r *metarecord.PartitionChangeRecord) {
	switch {
	case !c.elrEnabled:
	case r.Leader == metarecord.NoLeader && len(c.was.LastKnownELR) == 0:
		r.LastKnownELR = []int32{c.was.Leader}
	case c.vouched:
		r.LastKnownELR = []int32{r.Leader}
	case len(c.was.LastKnownELR) > 0 && (r.Leader >= 0 || c.was.RecoveringUnclean && !c.recovering):
		r.LastKnownELR = []int32{}
	case len(c.lastKnown) < len(c.was.LastKnownELR):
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

// listed returns a list that is not nil, since nil means no change in a record.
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
