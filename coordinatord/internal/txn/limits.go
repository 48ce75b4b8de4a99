package txn

import (
	"slices"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// setNewest changes the newest view of an id, and what its tenant is charged for it.
func (m *Machine) setNewest(s *slot, t *Transaction) {
	m.charge(s.newest, t)
	s.newest = t
}

func (m *Machine) charge(before, after *Transaction) {
	b := m.config.Budget
	switch {
	case before != nil && after != nil:
		b.Add(after.ID, tenant.TransactionPartitions, int64(len(after.Partitions)-len(before.Partitions)))
	case before != nil:
		m.chargeWhole(before, -1)
	case after != nil:
		m.chargeWhole(after, 1)
	}
}

func (m *Machine) chargeWhole(t *Transaction, sign int64) {
	b := m.config.Budget
	b.Add(t.ID, tenant.TransactionalIDs, sign)
	b.Add(t.ID, tenant.TransactionalIDBytes, sign*int64(len(t.ID)))
	b.Add(t.ID, tenant.TransactionPartitions, sign*int64(len(t.Partitions)))
}

// checkNewID fails if a tenant has no room for another transactional id. What is evicted still counts until its record is applied.
func (m *Machine) checkNewID(id string, evicted []string) error {
	bytes := len(id)
	for _, gone := range evicted {
		bytes -= len(gone)
	}
	if err := m.config.Budget.Check(id, tenant.TransactionalIDs, int64(1-len(evicted))); err != nil {
		return err
	}
	return m.config.Budget.Check(id, tenant.TransactionalIDBytes, int64(bytes))
}

// checkAdded fails if a tenant has no room for more partitions in a transaction. Each gets a marker, which nothing may refuse, even
// if no record is written to it. So it is here that a full tenant is kept from filling its logs with markers.
func (m *Machine) checkAdded(before, after *Transaction, added []kafka.TopicPartition) error {
	if slices.ContainsFunc(added, func(p kafka.TopicPartition) bool { return tenant.PrefixOf(p.Topic) != "" }) {
		if err := m.config.Budget.CheckMarkers(after.ID); err != nil {
			return err
		}
	}
	return m.config.Budget.Check(after.ID, tenant.TransactionPartitions, int64(len(after.Partitions)-len(before.Partitions)))
}
