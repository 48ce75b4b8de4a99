package rules

import (
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/metadata"
)

// identify returns the id of a new topic. A topic in takeover.topics keeps the id and the leader epoch that it had in its old
// cluster, because share group state is keyed by the one and fenced by the other.
func (m *Manager) identify(name string, partitions []*metadata.Partition) (uuid.UUID, error) {
	old, ok := m.takeover[name]
	if !ok {
		return m.newID(), nil
	}
	if other := m.image.Topic(old.ID); other != nil {
		return uuid.Zero, errcode.InvalidConfig.Errorf("takeover.topics gives topic '%s' the id %s, which topic '%s' has.", name, old.ID, other.Name)
	}
	for _, p := range partitions {
		p.LeaderEpoch = old.LeaderEpoch
	}
	return old.ID, nil
}

// checkDeletable keeps ids unique: a topic in takeover.topics would get its id again, and with it leftovers of its data.
func (m *Manager) checkDeletable(t *metadata.Topic) error {
	if m.takeover[t.Name].ID == t.ID {
		return errcode.TopicDeletionDisabled.Errorf("Topic '%s' cannot be deleted while it is listed in takeover.topics of the controllers.", t.Name)
	}
	return nil
}
