package txn

import (
	"slices"
	"time"
)

func (m *Machine) list(now time.Time, c *List) []Listed {
	var list []Listed
	for id, s := range m.ids {
		t := s.durable
		if !c.Tenant.Owns(id) || t == nil {
			continue
		}
		switch _, named := slices.BinarySearch(c.ProducerIDs, t.ProducerID); {
		case len(c.ProducerIDs) > 0 && !named,
			c.ByState && !slices.Contains(c.States, t.State.String()),
			c.LongerThanMs >= 0 && now.UnixMilli()-t.StartMs <= c.LongerThanMs:
			continue
		}
		list = append(list, Listed{ID: id, ProducerID: t.ProducerID, State: t.State.String()})
	}
	return list
}
