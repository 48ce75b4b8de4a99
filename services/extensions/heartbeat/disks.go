package heartbeat

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	hungDirsTag       = 10_122
	recoveringDirsTag = 10_123
	damagedTag        = 10_124
)

// Disks is what is wrong with the log directories of a node that have not failed.
type Disks struct {
	// Hung are the directories that do not answer now.
	Hung []uuid.UUID
	// Recovering answer again, but have not done so for long enough to be trusted.
	Recovering []uuid.UUID
	// Damaged are the replicas that cannot read some of their records.
	Damaged []kafka.TopicIDPartition
}

// SetDisks reports the state of a node's disks.
func SetDisks(req *kmsg.BrokerHeartbeatRequest, d Disks) {
	setDirs(req, hungDirsTag, d.Hung)
	setDirs(req, recoveringDirsTag, d.Recovering)
	var b []byte
	for _, k := range d.Damaged {
		b = binary.BigEndian.AppendUint32(append(b, k.TopicID[:]...), uint32(k.Partition))
	}
	if b != nil {
		req.UnknownTags.Set(damagedTag, b)
	}
}

// DisksOf returns what SetDisks has set.
func DisksOf(req *kmsg.BrokerHeartbeatRequest) Disks {
	const idBytes, entryBytes = len(uuid.Zero), len(uuid.Zero) + 4
	d := Disks{Hung: dirs(req, hungDirsTag), Recovering: dirs(req, recoveringDirsTag)}
	for b := range slices.Chunk(value(&req.UnknownTags, damagedTag), entryBytes) {
		if len(b) == entryBytes {
			d.Damaged = append(d.Damaged, kafka.TopicIDPartition{TopicID: uuid.UUID(b), Partition: int32(binary.BigEndian.Uint32(b[idBytes:]))})
		}
	}
	return d
}
