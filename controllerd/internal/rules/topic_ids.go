package rules

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"chancery.example/chancery.git/controllerd/internal/past"
	"chancery.example/chancery.git/controllerd/internal/shares"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// A mirror must not take an id that a topic of this cluster has had, because leftovers on disks and in the object store go by id.
// The ids that the cluster generates end in a checksum of its cluster id, so it recognizes them without a list. It lists only the
// others when they are deleted: those of mirrors, of topics that were taken over, and of topics from older releases.

const idChecksumAt = 12

func (m *Manager) newTopicID() uuid.UUID { return m.withChecksum(m.newID()) }

func (m *Manager) withChecksum(id uuid.UUID) uuid.UUID {
	binary.BigEndian.PutUint32(id[idChecksumAt:], crc32.ChecksumIEEE(append([]byte(m.image.ClusterID()), id[:idChecksumAt]...)))
	return id
}

func (m *Manager) hasUsedTopicID(id uuid.UUID) bool {
	listed := m.image.PastTime(metadata.UsedTopicIDs, id.String()) != ""
	return listed || id == m.withChecksum(id) || m.image.Topic(id) != nil || m.image.Mirrors().Topic(id) != nil
}

// retire returns the records that go with the deletion of topics: they remove their mirror states and shares, and remember their ids.
func (m *Manager) retire(ids []uuid.UUID) (records []metarecord.Record) {
	var foreign []uuid.UUID
	for _, id := range ids {
		records = append(records, m.mirrors().removeMirrorResource(mirror.TopicResource(id))...)
		if id != m.withChecksum(id) {
			foreign = append(foreign, id)
		}
	}
	used := past.Add(m.image, metadata.UsedTopicIDs, m.now, idStrings(foreign)...)
	deleted := past.Add(m.image, metadata.DeletedTopics, m.now, idStrings(ids)...)
	return slices.Concat(records, shares.EndAll(m.image, ids), used, deleted)
}

func idStrings(ids []uuid.UUID) []string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = id.String()
	}
	return names
}
