package sim

import (
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

const minISRConfig = "min.insync.replicas"

// cutOffFaults makes the other faults rare, because a leader is replaced only after its links have been down for a while.
func (w *World) cutOffFaults(others []fault) []fault {
	return append(others,
		fault{"cut-off leader", 800, w.cutOffLeader},
		fault{"changed minimum", 15, always(w.changeMinISR)},
		fault{"late metadata", 15, on(w.anyNode, w.delayMetadata)},
		fault{"rest", 800, func() bool { return false }},
	)
}

// cutOffLeader cuts a leader off from the other nodes while a follower is away, so that its ISR falls below the minimum.
func (w *World) cutOffLeader() bool {
	k := pick(w, w.keys())
	p := w.quorum.image.Partition(k.TopicID, k.Partition)
	if w.now < w.cutOffUntil || len(p.ISR) < replicationFactor {
		return false
	}
	leader := w.nodeOf(p.Leader)
	away := w.nodeOf(pick(w, p.ISR))
	if away == leader {
		return false
	}
	var links [][2]int
	for _, other := range w.nodes {
		links = append(links, [2]int{leader.index, other.index})
	}
	w.note("FAULT: %s is killed, and %s will be cut off", away.name, leader.name)
	w.kill(away)
	begin := w.between(2*time.Second, 6*time.Second)
	end := begin + w.between(15*time.Second, 35*time.Second)
	w.cutOffUntil = w.now + end
	w.after(begin, func() {
		w.sever(links, !w.healed)
		w.surprise(leader)
	})
	w.after(begin+w.between(time.Second, 6*time.Second), func() { w.boot(away) })
	w.after(end, func() { w.sever(links, false) })
	return true
}

// surprise sometimes keeps the metadata from a node, and changes min.insync.replicas meanwhile.
func (w *World) surprise(n *node) {
	if !w.healed && w.chance(30) {
		w.delayMetadata(n)
		w.changeMinISR()
	}
}

// delayMetadata keeps the metadata from a node whose requests still reach the controller.
func (w *World) delayMetadata(n *node) {
	n.uninformedUntil = w.now + w.between(time.Second, 8*time.Second)
	w.note("FAULT: %s gets no metadata until %s", n.name, n.uninformedUntil)
}

func (w *World) changeMinISR() {
	value := pick(w, []string{"1", "2", "2", "3"})
	w.note("FAULT: %s is set to %s", minISRConfig, value)
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topicName,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: minISRConfig, Value: &value}},
	}}
	w.request(&w.admin.process, req, ignore)
}

// followMinISR takes a new min.insync.replicas, with which no replica outside the ISR stays eligible.
func (c *checker) followMinISR(w *World, b metadataBatch) {
	for _, r := range b.records {
		config, ok := r.(*metarecord.ConfigRecord)
		if !ok || config.ResourceName != topicName || config.Name != minISRConfig {
			continue
		}
		w.shape.minISR, _ = strconv.Atoi(*config.Value) // The controller has checked it.
		for _, t := range c.truths {
			t.elr = nil
		}
	}
}

// isCutOff reports whether the controller knows of a replica that cannot reach the leader.
func isCutOff(image *metadata.Image, p *metadata.Partition) bool {
	return slices.ContainsFunc(p.Replicas, func(id int32) bool { return image.Reachability().Replication(id, p.Leader) == metadata.PathDown })
}

// checkReplacement fails if a leader in service loses its partition to a replica outside the ISR, unless it is cut off and could not commit.
func (w *World) checkReplacement(partition int32, old, p *metadata.Partition) {
	if p.Leader == metadata.NoLeader || slices.Contains(old.ISR, p.Leader) || !isAble(w.quorum.image, p, old.Leader) {
		return
	}
	if len(old.ISR) >= w.shape.minISR || !isCutOff(w.quorum.image, old) {
		w.fail("partition %d: node %d replaces the working leader %d from outside the ISR %v", partition, p.Leader, old.Leader, old.ISR)
	}
	w.report.Replaced++
	if w.o.CutOff {
		w.surprise(w.nodeOf(old.Leader))
	}
}

// electIneligible gives the partition of a cut-off leader to a replica that is not eligible, instead of the one that a record elects.
func (w *World) electIneligible(r *metarecord.PartitionChangeRecord) {
	p := w.quorum.image.Partition(r.TopicID, r.PartitionID)
	if p == nil || !slices.Contains(p.ELR, r.Leader) || !isCutOff(w.quorum.image, p) {
		return
	}
	for _, id := range p.Replicas {
		if !slices.Contains(p.ISR, id) && !slices.Contains(p.ELR, id) {
			r.Leader = id
			r.ISR = []int32{id}
		}
	}
}
