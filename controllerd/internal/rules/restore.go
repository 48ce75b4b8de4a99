package rules

import (
	"math"
	"slices"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// epochOriginUnix is 2025-01-01. Seconds since then fit an epoch for decades.
	epochOriginUnix = 1_735_689_600
	// The floor stays within these bounds on a machine with a wrong clock.
	minEpochFloor, maxEpochFloor = 1 << 20, 1 << 30
	producerIDsPerSecond         = 1 << 20
)

// epochFloor is a number that grows with the clock, faster than any epoch does.
func (m *Manager) epochFloor() int32 {
	return int32(min(max(m.now.Unix()-epochOriginUnix, minEpochFloor), maxEpochFloor))
}

// producerIDFloor grows with the clock, faster than ids are allocated. It counts parts of a second too, because a restore can take less.
func (m *Manager) producerIDFloor() int64 {
	return int64(m.epochFloor())*producerIDsPerSecond + int64(m.now.Nanosecond())*producerIDsPerSecond/int64(time.Second)
}

// RaiseEpochs makes restored metadata safe for partition logs that are newer than the backup. With a lower leader epoch followers
// cannot fetch, with a lower shard epoch transaction markers are fenced, and with a reused producer id records are dropped as
// duplicates. The lost values are unknown, so the new ones come from the clock: that also clears an earlier restore of the same backup.
// The backup may also have a shorter retention than the logs were kept for, so retention waits for the operator.
func (m *Manager) RaiseEpochs() Decision {
	floor := m.epochFloor()
	records := []metarecord.Record{&metarecord.ProducerIDsRecord{
		BrokerID: -1, BrokerEpoch: noBrokerEpoch, NextProducerID: m.restoredProducerID(),
	}, metadata.RestoreRecord(floor), metadata.BackupStageRecord(recovery.Unconfirmed)}
	for record := range m.image.Records() {
		switch r := record.(type) {
		case *metarecord.PartitionRecord:
			r.LeaderEpoch = max(r.LeaderEpoch+1, floor)
			r.PartitionEpoch++
			records = append(records, r)
		case *metarecord.ShardRecord:
			r.Epoch = max(r.Epoch+1, floor)
			records = append(records, r)
		}
	}
	for _, b := range m.image.Brokers() {
		// A replica that the backup has as removed may have been given back since, and be the only copy now.
		records = append(records, forgetRemovals(m.image, b.ID, math.MaxInt64)...)
	}
	m.logger.Warn("the metadata was restored from a backup; raising leader epochs, shard epochs and producer ids; "+
		"no record expires until 'chancery recovery confirm'", "epoch", floor)
	return Decision{Records: records, Atomic: true, Reply: &controllerv1.RaiseEpochsResponse{}}
}

// firstEpoch is the leader epoch of a partition that is added to a topic. If the topic was restored, the partition may have existed
// after the backup, and what is left of it in the object store must not pass for the new one's records.
func firstEpoch(t *metadata.Topic) int32 {
	if epoch := t.Partitions[0].LeaderEpoch; epoch >= minEpochFloor {
		return epoch
	}
	return 0
}

// restored returns the first records of a log that continues from a backup. Controllers and stateless services are left out, since
// they register again. Storage nodes report their replicas' directories again, since the disks may be new.
func restored(backup *metadata.Image) Decision {
	d := Decision{Atomic: true}
	for record := range backup.Records() {
		switch r := record.(type) {
		case *metarecord.RegisterControllerRecord, *metarecord.RegisterServiceRecord:
			continue
		case *metarecord.ConfigRecord:
			if metadata.ResourceType(r.ResourceType).Own().NotRestored {
				continue // A node may register before RaiseEpochs has dropped the removals.
			}
		case *metarecord.PartitionRecord:
			r.Directories = slices.Repeat([]uuid.UUID{uuid.UnassignedDir}, len(r.Replicas))
		case *metarecord.ShardRecord:
			r.Owner = -1
		}
		d.Records = append(d.Records, record)
	}
	return d
}
