package txn

import (
	"cmp"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	// evictedParts says how many of a tenant's ids in a shard go at once, at most: one such part. It pays for the search.
	evictedParts = 16
	// manyIDs is how many ids a tenant must have in a shard for the oldest to count as idle whatever the clock says.
	manyIDs = 1000
	// evictionPause follows a search that found too little, so that requests cannot keep a shard searching.
	evictionPause = time.Second
)

// evictFor deletes the longest idle ids of a new id's tenant, if that is running out of ids. Flink takes one for each checkpoint.
func (m *Machine) evictFor(now time.Time, id string, out *Effects) (evicted []string) {
	b := m.config.Budget
	owner := tenant.PrefixOf(id)
	crowded := b.IsCrowded(id, tenant.TransactionalIDs) || b.IsCrowded(id, tenant.TransactionalIDBytes)
	if !crowded || now.Before(m.evictAfter[owner]) {
		return nil
	}
	var unused []*Transaction
	for other, s := range m.ids {
		if tenant.PrefixOf(other) == owner && m.isUnused(s) {
			unused = append(unused, s.newest)
		}
	}
	slices.SortFunc(unused, func(a, b *Transaction) int {
		return cmp.Or(cmp.Compare(a.UpdatedMs, b.UpdatedMs), cmp.Compare(a.ID, b.ID))
	})
	out.Split()
	for _, t := range unused[:(len(unused)+evictedParts-1)/evictedParts] {
		// A producer may still ask how its last transaction has ended. One that has had none has nothing to repeat.
		if now.Sub(time.UnixMilli(t.UpdatedMs)) >= tenant.IdleAfter || t.State == Empty && len(unused) >= manyIDs {
			out.Append(&Record{id: t.ID})
			evicted = append(evicted, t.ID)
		}
	}
	if len(evicted) < manyIDs/evictedParts {
		m.evictAfter[owner] = now.Add(evictionPause)
	}
	if len(evicted) > 0 {
		m.config.Logger.Info("deleting idle transactional ids to make room for their tenant's new ones", "prefix", owner, "ids", len(evicted))
	}
	return evicted
}

// isUnused reports whether an id has no transaction, and nothing on its way.
func (m *Machine) isUnused(s *slot) bool {
	t := s.newest
	return t != nil && t == s.durable && t.State.expires() && len(m.parked[t.ID]) == 0
}
