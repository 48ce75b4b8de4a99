package handler

import (
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A group keeps its offsets in a shared topic under its own tenant's name for it. The operator's clients know only the owner's name.

// nameInGroup returns a group's name for the topic that a request names.
func nameInGroup(image metadata.Reader, group, topic string) string {
	if t := image.TopicByName(topic); t != nil {
		return metadata.ReadByGroup(image, group).Topic(t.ID).Name
	}
	return topic
}

// nameForClient returns the client's name for a topic of a group.
func (c call) nameForClient(image metadata.Reader, topic string) string {
	if tenant.PrefixOfPrincipal(c.envelope.GetPrincipal()) == "" {
		return metadata.OwnersName(image, topic)
	}
	return topic
}
