package rules

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// A node that starts cannot tell from an image whether a replica on its disk was taken from it, or whether the metadata has lost it.
// So each removal is on record until the node has applied it, and the node deletes only what is on record.

// removals are those that have yet to be stored. One that a failover loses only makes its node keep the replica.
type removals []removedReplica

type removedReplica struct {
	node        int32
	key         kafka.TopicIDPartition
	leaderEpoch int32
}

// note adds the replicas that the change of a topic takes from their nodes.
func (r *removals) note(change metadata.TopicChange) {
	if change.New == nil {
		r.noteDeletion(change.Old)
		return
	}
	for p := range change.Partitions() {
		// After an unclean election, a replica that was given up may have the only copy of some records.
		if p.Old == nil || p.New == nil || leaderless(p.New) || p.Old.RecoveringUnclean || p.New.RecoveringUnclean {
			continue
		}
		k := kafka.TopicIDPartition{TopicID: change.New.ID, Partition: p.Partition}
		for _, node := range without(p.Old.Replicas, p.New.Replicas) {
			*r = append(*r, removedReplica{node, k, p.New.LeaderEpoch})
		}
	}
}

func (r *removals) noteDeletion(t *metadata.Topic) {
	nodes := map[int32]bool{}
	for _, p := range t.Partitions {
		for _, node := range p.Replicas {
			nodes[node] = true
		}
	}
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		*r = append(*r, removedReplica{node: node, key: kafka.TopicIDPartition{TopicID: t.ID, Partition: metadata.WholeTopic}})
	}
}

// store returns the records of the removals from registered nodes; the first of them gets the offset next.
func (r *removals) store(image *metadata.Image, next int64) (records []metarecord.Record) {
	for _, removed := range *r {
		if image.Broker(removed.node) != nil {
			stamp := metadata.Stamp{LeaderEpoch: removed.leaderEpoch, Offset: next + int64(len(records))}
			records = append(records, metadata.RemovalRecord(removed.node, removed.key, stamp))
		}
	}
	*r = nil
	return records
}

// forgetRemovals returns the records that drop a node's removals up to an offset.
func forgetRemovals(image *metadata.Image, node int32, upTo int64) (records []metarecord.Record) {
	stored := metadata.Removals(image, node)
	for _, k := range slices.SortedFunc(maps.Keys(stored), comparePartitions) {
		if stored[k].Offset <= upTo {
			records = append(records, metadata.RemovalRecord(node, k, metadata.Stamp{}))
		}
	}
	return records
}
