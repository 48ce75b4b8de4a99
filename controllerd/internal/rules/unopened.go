package rules

import (
	"maps"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
)

// unopened has the new partitions of which no leader has heard yet, with the offsets of their creation. A node that was dead at that
// time cannot tell such a log from one that it has lost. After a failover it is empty, so those logs count as lost.
type unopened map[kafka.TopicIDPartition]int64

// note adds the partitions that the change of a topic creates. One that is restored may have remote segments from the start.
func (u unopened) note(image *metadata.Image, change metadata.TopicChange) {
	if change.New == nil || image.Mirrors().Topic(change.New.ID).Restoring() != nil {
		return
	}
	for p := range change.Partitions() {
		if p.Old == nil && p.New != nil {
			u[kafka.TopicIDPartition{TopicID: change.New.ID, Partition: p.Partition}] = image.Offset()
		}
	}
}

// hear forgets the partitions that a node leads, as far as it has applied the metadata, and those that are gone.
func (u unopened) hear(image *metadata.Image, node int32, applied int64) {
	maps.DeleteFunc(u, func(k kafka.TopicIDPartition, created int64) bool {
		p := image.Partition(k.TopicID, k.Partition)
		return p == nil || p.Leader == node && created <= applied
	})
}
