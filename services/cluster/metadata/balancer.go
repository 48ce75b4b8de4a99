package metadata

import (
	"iter"
	"slices"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
)

// IsReassigning reports whether a reassignment is running.
func (p *Partition) IsReassigning() bool { return len(p.AddingReplicas)+len(p.RemovingReplicas) > 0 }

// SettledReplicas returns the replicas that the partition has once its reassignment has ended. Their number is its replication
// factor. The result must not be changed.
func (p *Partition) SettledReplicas() []int32 { return balance.Settled(p.Replicas, p.RemovingReplicas) }

// BalancerMove returns the mark of the move that the balancer is running for a partition, or nil. A stored mark counts only while
// it matches the partition: it outlives its move by a moment, and controllers of older releases neither clear nor replace it.
func BalancerMove(image Reader, k kafka.TopicIDPartition) *balance.Mark {
	p := image.Partition(k.TopicID, k.Partition)
	if p == nil {
		return nil
	}
	mark := BalancerOf(image).StoredMove(k)
	if mark == nil || !slices.Equal(mark.To, p.SettledReplicas()) || p.IsReassigning() != (mark.Dir == nil) {
		return nil
	}
	if mark.Dir != nil {
		if i := slices.Index(p.Replicas, mark.Dir.Node); i < 0 || i >= len(p.Directories) || p.Directories[i] == mark.Dir.Directory() {
			return nil
		}
	}
	return mark
}

// BalancerMoves returns all moves that the balancer is running, in no order.
func BalancerMoves(image Reader) iter.Seq2[kafka.TopicIDPartition, *balance.Mark] {
	return func(yield func(kafka.TopicIDPartition, *balance.Mark) bool) {
		for key := range image.Config(ResourceBalancer, balance.MovesResource) {
			k, _ := balance.ParseMarkKey(key)
			if mark := BalancerMove(image, k); mark != nil && !yield(k, mark) {
				return
			}
		}
	}
}

// LacksPreferredLeader reports whether a partition's first replica should lead, but does not.
func LacksPreferredLeader(image Reader, p *Partition) bool {
	return len(p.Replicas) > 0 && p.Leader != p.Replicas[0] && !IsDemoted(image, p.Replicas[0])
}
