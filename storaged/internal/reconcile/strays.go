package reconcile

import (
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
)

// Stray is what a node knows about a replica on its disk that is not assigned to it. That the metadata lacks the replica is no reason
// to delete it, because the metadata may have been restored from a backup.
type Stray struct {
	key kafka.TopicIDPartition
	// moved and deleted are the proofs that the cluster has removed it. They outlast the controller's records of that.
	moved, deleted bool
	// known means that this metadata has had its topic: it was in an image of this run, or a move of it is on record.
	known bool
}

// NewStray judges a stray by the removals in the node's first image. lastEpoch is the last leader epoch in its log. A move counts only
// if that is older, and only for a replica that was set aside in this run: an earlier stray is not the replica that was moved.
func NewStray(k kafka.TopicIDPartition, fresh bool, lastEpoch int32, removals metadata.Stamps) Stray {
	_, deleted := removals[kafka.TopicIDPartition{TopicID: k.TopicID, Partition: metadata.WholeTopic}]
	removal, moved := removals[k]
	return Stray{key: k, deleted: deleted, known: moved, moved: moved && fresh && lastEpoch < removal.LeaderEpoch}
}

// Judge says whether the stray may be deleted, and why or why not. It must see every image that the node applies.
func (s *Stray) Judge(image metadata.Reader) (remove bool, reason string) {
	exists := image.Topic(s.key.TopicID) != nil
	s.known = s.known || exists
	p := image.Partition(s.key.TopicID, s.key.Partition)
	switch {
	case !exists && (s.deleted || s.known):
		return true, "its topic was deleted"
	case p == nil:
		return false, "the metadata does not know its partition, and has no record of a deletion"
	case !s.moved:
		return false, "the metadata has no record that it was moved away"
	case p.Leader == metadata.NoLeader || p.RecoveringUnclean:
		return false, "it was moved away, but may be the last copy while its partition has no leader"
	}
	return true, "it was moved to another node"
}
