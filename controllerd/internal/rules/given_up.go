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
		dirs := metadata.FormerDirs(m.image, lost.Node)
		if b := m.image.Broker(lost.Node); b != nil && lost.All {
			dirs = append(dirs, b.Directories...)
		}
		for _, dir := range dirs {
			if !metadata.IsGivenUp(m.image, dir) {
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

// formerDirsRecords remember the directories that a new registration of a node lacks.
func (m *Manager) formerDirsRecords(old *metadata.Broker, now []uuid.UUID) []metarecord.Record {
	if old == nil {
		return nil
	}
	all := append(metadata.FormerDirs(m.image, old.ID), old.Directories...)
	return metadata.FormerDirsRecords(m.image, old.ID, slices.DeleteFunc(all, func(dir uuid.UUID) bool { return slices.Contains(now, dir) }))
}

// checkGivenUp refuses a directory that was given up.
func (m *Manager) checkGivenUp(node int32, dir uuid.UUID) error {
	if !metadata.IsGivenUp(m.image, dir) {
		return nil
	}
	return errcode.PolicyViolation.Errorf("the log directory whose meta.properties has the directory.id %s was given up with 'chancery deploy --gone': "+
		"take its disk out or empty it, or free a machine that has left the cluster with 'chancery deploy --free HOST'; "+
		"to use its records again, run 'chancery nodes take-back %d'", dir, node)
}
