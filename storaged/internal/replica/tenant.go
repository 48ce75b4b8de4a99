package replica

import (
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// tenantRoom holds the appends to a tenant's topic to that tenant's limits. The loop owns it.
type tenantRoom struct {
	// tally is nil unless the topic is a tenant's.
	tally *tenantusage.Tally
	// reservedBytes is what the tenant has been charged for batches that are not written yet.
	reservedBytes int64
}

// admit refuses a valid batch that the topic's tenant has no room for. Gateways refuse most of those earlier, but they
// learn late of a full tenant, never see dead letters, and do not know how large a batch is once it is recompressed.
func (r *tenantRoom) admit(h recordbatch.Header, receivedBytes int, producers *producerstate.State, replicas int, tiered bool) error {
	newProducer := false
	if h.HasProducerID() {
		s := producers.Status(h)
		if s.Duplicate.Found {
			return nil // It is stored already, and its producer must learn that.
		}
		newProducer = s.Epoch == recordbatch.NoProducerEpoch
	}
	if err := r.tally.CheckRoom(tiered); err != nil {
		return err
	}
	if h.Size() > receivedBytes {
		// No rate bounds this size, so it must fit. Until it is written, the room is kept from other partitions.
		bytes := int64(h.Size()) * int64(max(1, replicas))
		if err := r.tally.Check(tenant.LocalBytes, bytes); err != nil {
			return err
		}
		r.tally.Add(tenant.LocalBytes, bytes)
		r.reservedBytes += bytes
	}
	if newProducer {
		if err := r.tally.Check(tenant.ProducerIDs, 1); err != nil {
			return err
		}
		r.tally.Add(tenant.ProducerIDs, 1) // until the node counts its producers again
	}
	return nil
}

// releaseReserved follows a write, whose bytes count by themselves.
func (r *tenantRoom) releaseReserved() {
	r.tally.Add(tenant.LocalBytes, -r.reservedBytes)
	r.reservedBytes = 0
}
