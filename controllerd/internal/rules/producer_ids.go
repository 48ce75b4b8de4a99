package rules

import (
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// A producer that gets an id which is in a log already has its records dropped as duplicates, and logs come from other clusters by
// takeover and by mirroring. Kafka counts from 0, and earlier releases from 0 or from the clock. A random base is far from all of those.

// producerIDBases of 2^21 ids each keep ids below 2^53, which JSON carries exactly, with 2^51 to spare.
const producerIDBases, producerIDBaseShift = 1<<31 - 1, 21

func (m *Manager) randomProducerID() int64 {
	return metadata.MinRandomProducerID + int64(m.random.IntN(producerIDBases))<<producerIDBaseShift
}

// nextProducerID does not wait for the first log from elsewhere, because gateways hold blocks of ids and producers keep theirs.
func (m *Manager) nextProducerID() int64 {
	switch next := m.image.NextProducerID(); {
	case next == 0:
		return m.randomProducerID()
	case next < minEpochFloor*producerIDsPerSecond:
		return m.producerIDFloor()
	default:
		return next
	}
}

// restoredProducerID avoids the ids that were allocated after a backup.
func (m *Manager) restoredProducerID() int64 {
	if next := m.image.NextProducerID(); next < metadata.MinRandomProducerID {
		return max(next+1, m.producerIDFloor())
	}
	return m.randomProducerID()
}

// leaveSharedProducerIDs moves a cluster that counts from the clock to a random base, since its source may count from there too.
func (m *Manager) leaveSharedProducerIDs() []metarecord.Record {
	if m.image.NextProducerID() >= metadata.MinRandomProducerID {
		return nil
	}
	return []metarecord.Record{&metarecord.ProducerIDsRecord{BrokerID: -1, BrokerEpoch: noBrokerEpoch, NextProducerID: m.randomProducerID()}}
}
