package control

import (
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

const (
	// epochOriginUnix is 2025-01-01. Seconds since then fit an epoch for decades.
	epochOriginUnix = 1_735_689_600
	// The floor stays within these bounds on a machine with a wrong clock.
	minEpochFloor, maxEpochFloor = 1 << 20, 1 << 30
	producerIDsPerSecond         = 1 << 20
)

// RaiseEpochs makes restored metadata safe for partition logs that are newer than the backup. With a lower leader epoch followers
// cannot fetch, with a lower shard epoch transaction markers are fenced, and with a reused producer id records are dropped as
// duplicates. The lost values are unknown, so the new ones come from the clock: that also clears an earlier restore of the same backup.
func (m *Manager) RaiseEpochs() Decision {
	floor := int32(min(max(m.now.Unix()-epochOriginUnix, minEpochFloor), maxEpochFloor))
	records := []metarecord.Record{&metarecord.ProducerIDsRecord{
		BrokerID: -1, BrokerEpoch: noBrokerEpoch, NextProducerID: max(m.image.NextProducerID()+1, int64(floor)*producerIDsPerSecond),
	}}
	for record := range m.image.Records() {
		switch r := record.(type) {
		case *metarecord.PartitionRecord:
			r.LeaderEpoch, r.PartitionEpoch = max(r.LeaderEpoch+1, floor), r.PartitionEpoch+1
			records = append(records, r)
		case *metarecord.ShardRecord:
			r.Epoch = max(r.Epoch+1, floor)
			records = append(records, r)
		}
	}
	m.logger.Warn("the metadata was restored from a backup; raising leader epochs, shard epochs and producer ids", "epoch", floor)
	return Decision{Records: records, Atomic: true, Reply: &controllerv1.RaiseEpochsResponse{}}
}
