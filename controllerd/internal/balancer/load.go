package balancer

import (
	"math"
	"slices"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// Each storage node regularly reports the sizes and rates of its replicas, and the space in its directories. This file keeps the reports
// until the next round, which folds them into averages for each partition, so that a short burst moves nothing.

// A node's figures are dropped when it has missed this many reports, and has been silent for at least minSilence.
const (
	missedReports = 6
	minSilence    = 30 * time.Second
)

// node is what is known of a storage node beyond the image.
type node struct {
	// down and epoch are as the last round saw them. since is when the node was first seen down, or else up in this epoch.
	down  bool
	epoch int64
	since time.Time

	reported time.Time
	dirs     []planner.Dir
	bytes    int64
	// unread has the replicas of a report that no round has taken yet.
	unread map[kafka.TopicIDPartition]*controllerv1.ReplicaLoad
}

// partition is what is known of a partition beyond the image.
type partition struct {
	sizeBytes, remoteBytes int64
	// in, out and growth are in bytes per second. They are moving averages, in which older samples count less. weight is the sum of the
	// samples' weights, which grows from 0 toward 1.
	in, out, growth, weight float64
	// sampled is the time of the last sample, and sampledOn the leader that reported it.
	sampled   time.Time
	sampledOn int32
	// withoutHistory are the replicas of a tiered partition that hold less than half as much as the leader, because they began after the
	// part that is in the remote tier.
	withoutHistory []int32

	// lostSince is since when a replica's directory has been lost. restsUntil ends the cooldown after a move. Until avoidUntil, no move
	// goes to the nodes in avoid, which were the targets of canceled moves.
	lostSince, restsUntil, avoidUntil time.Time
	avoid                             []int32
}

func (b *Balancer) node(id int32) *node {
	if b.nodes[id] == nil {
		b.nodes[id] = &node{}
	}
	return b.nodes[id]
}

// partition must be called only for a partition that the last round has seen.
func (b *Balancer) partition(k kafka.TopicIDPartition) *partition {
	return &b.topics[k.TopicID][k.Partition]
}

// Report takes a node's load. The next round reads it.
func (b *Balancer) Report(now time.Time, req *controllerv1.ReportLoadRequest) {
	n := b.node(req.GetNodeId())
	n.reported = now
	n.dirs = nil
	n.bytes = 0
	n.unread = map[kafka.TopicIDPartition]*controllerv1.ReplicaLoad{}
	for _, d := range req.GetDirectories() {
		id, _ := uuid.FromBytes(d.GetId())
		total := max(d.GetTotalBytes(), 0)
		n.dirs = append(n.dirs, planner.Dir{ID: id, Path: d.GetPath(), TotalBytes: total, FreeBytes: min(max(d.GetFreeBytes(), 0), total)})
	}
	for _, t := range req.GetTopics() {
		id, _ := uuid.FromBytes(t.GetTopicId())
		for _, replica := range t.GetReplicas() {
			n.unread[kafka.TopicIDPartition{TopicID: id, Partition: replica.GetPartition()}] = replica
			n.bytes += max(replica.GetLocalBytes(), 0)
		}
	}
}

// read takes a partition's part of the unread reports. A replica that a report leaves out is empty and idle.
func (r *round) read(k kafka.TopicIDPartition, in *metadata.Partition, p *partition) {
	if leader := r.nodes[in.Leader]; leader != nil && leader.unread != nil {
		p.sample(leader.reported, in.Leader, leader.unread[k], r.settings)
	}
	for _, id := range in.Replicas {
		n := r.nodes[id]
		if n == nil || n.unread == nil {
			continue
		}
		short := p.remoteBytes > 0 && n.unread[k].GetLocalBytes() < p.sizeBytes/2
		if short != slices.Contains(p.withoutHistory, id) {
			p.withoutHistory = slices.DeleteFunc(slices.Clone(p.withoutHistory), func(other int32) bool {
				return other == id || !slices.Contains(in.Replicas, other)
			})
			if short {
				p.withoutHistory = append(p.withoutHistory, id)
			}
		}
		if run := r.running[k]; run != nil {
			run.observe(n.reported, id, n.unread[k])
		}
	}
}

// withoutHistory lists the replicas that have skipped their history. The lists can be shared, because read replaces them.
func (b *Balancer) withoutHistory() map[kafka.TopicIDPartition][]int32 {
	all := map[kafka.TopicIDPartition][]int32{}
	for id, partitions := range b.topics {
		for i := range partitions {
			if nodes := partitions[i].withoutHistory; len(nodes) > 0 {
				all[kafka.TopicIDPartition{TopicID: id, Partition: int32(i)}] = nodes
			}
		}
	}
	return all
}

// sample takes a partition's size from its leader's report, and adds the rates to exponential moving averages whose time constant is
// ImbalanceDelay.
func (p *partition) sample(at time.Time, leader int32, load *controllerv1.ReplicaLoad, s planner.Settings) {
	elapsed := at.Sub(p.sampled)
	size := max(load.GetLocalBytes(), 0)
	if p.sampled.IsZero() {
		elapsed = s.Interval
	}
	if elapsed > 0 {
		part := 1 - math.Exp(-elapsed.Seconds()/max(s.ImbalanceDelay, time.Millisecond).Seconds())
		// Dividing by the weight keeps a young average from being biased toward zero: the first sample counts in full.
		p.weight += part * (1 - p.weight)
		p.in += part / p.weight * (rate(load.GetInBytesPerSec()) - p.in)
		p.out += part / p.weight * (rate(load.GetOutBytesPerSec()) - p.out)
		// Growth starts from zero, so that a burst does not look like an hour of it. Another leader's log has another size.
		if !p.sampled.IsZero() && p.sampledOn == leader {
			p.growth += part * (float64(size-p.sizeBytes)/elapsed.Seconds() - p.growth)
		}
	}
	p.sampled = at
	p.sampledOn = leader
	p.sizeBytes = size
	p.remoteBytes = min(max(load.GetRemoteBytes(), 0), size)
}

// rate returns 0 for a figure that is negative, infinite or NaN. Such a figure would spoil an average for good.
func rate(perSec float32) float64 {
	if perSec > 0 && perSec <= math.MaxFloat32 {
		return float64(perSec)
	}
	return 0
}
