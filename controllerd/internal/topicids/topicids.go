// Package topicids knows which ids the topics of this cluster have had.
//
// A mirror keeps its source's topic id where it can. It must not take one that a topic here has had, because leftovers on disks and in
// the object store go by id. The ids that the cluster generates end in a checksum of its cluster id, so it recognizes them without a
// list. It lists only the others when they are deleted: those of mirrors, of topics that were taken over, and of topics from older releases.
//
// It is pure.
package topicids

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"time"

	"chancery.example/chancery.git/controllerd/internal/past"
	"chancery.example/chancery.git/controllerd/internal/shares"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const checksumAt = 12

// New turns a random id into one for a new topic, by replacing its last bytes with the checksum.
func New(image *metadata.Image, random uuid.UUID) uuid.UUID {
	checksum := crc32.ChecksumIEEE(append([]byte(image.ClusterID()), random[:checksumAt]...))
	binary.BigEndian.PutUint32(random[checksumAt:], checksum)
	return random
}

func isGeneratedHere(image *metadata.Image, id uuid.UUID) bool { return id == New(image, id) }

// IsUsed reports whether a topic of this cluster has an id, or may have had it.
func IsUsed(image *metadata.Image, id uuid.UUID) bool {
	listed := image.PastTime(metadata.UsedTopicIDs, id.String()) != ""
	return listed || isGeneratedHere(image, id) || image.Topic(id) != nil || image.Mirrors().Topic(id) != nil
}

// Retire returns the records that go with the deletion of topics: they remove their mirror states and shares, and remember their ids.
func Retire(image *metadata.Image, now time.Time, ids []uuid.UUID) (records []metarecord.Record) {
	var foreign []uuid.UUID
	for _, id := range ids {
		records = append(records, metadata.RemoveMirrorTopic(image, id)...)
		if !isGeneratedHere(image, id) {
			foreign = append(foreign, id)
		}
	}
	used := past.Add(image, metadata.UsedTopicIDs, now, lists.Map(foreign, uuid.UUID.String)...)
	deleted := past.Add(image, metadata.DeletedTopics, now, lists.Map(ids, uuid.UUID.String)...)
	return slices.Concat(records, shares.EndAll(image, ids), used, deleted)
}
