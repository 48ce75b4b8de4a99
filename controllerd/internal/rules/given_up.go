package rules

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// givenUpRecords returns the records of a change that gives log directories up, or takes them back.
func (m *Manager) givenUpRecords(c *balance.Change) (records []metarecord.Record, _ error) {
	for _, lost := range c.GiveUp {
		b := m.image.Broker(lost.Node)
		if b == nil {
			continue
		}
		for _, dir := range b.Directories {
			if !slices.Contains(lost.Except, dir.String()) && !metadata.IsGivenUp(m.image, dir) {
				records = append(records, metadata.GiveUpRecord(lost.Node, dir))
			}
		}
	}
	for _, node := range c.TakeBack {
		removals := metadata.TakeBackRecords(m.image, node)
		if len(removals) == 0 {
			return nil, errcode.InvalidRequest.Errorf("no directory of node %d is given up", node)
		}
		records = append(records, removals...)
	}
	return records, nil
}

// checkGivenUp refuses a directory that was given up.
func (m *Manager) checkGivenUp(node int32, dir uuid.UUID) error {
	if !metadata.IsGivenUp(m.image, dir) {
		return nil
	}
	return errcode.PolicyViolation.Errorf("the log directory with the id %s was given up with 'chancery deploy --gone': empty it, "+
		"or free its machine with 'chancery deploy --free HOST'; to use its records again, run 'chancery nodes take-back %d'", dir, node)
}
