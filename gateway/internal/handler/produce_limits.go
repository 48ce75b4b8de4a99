package handler

import (
	"strings"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/metadata"
)

// checkRoom returns an error if the client's tenant has no room in a tier that the topic, which may be nil, uses.
func (c *Conn) checkRoom(img metadata.Reader, topic *metadata.Topic) error {
	if c.Tally == nil || topic == nil {
		return nil
	}
	if err := c.Tally.CheckStored(tenant.LocalBytes); err != nil {
		return err
	}
	if strings.EqualFold(strings.TrimSpace(img.Config(metadata.ResourceTopic, topic.Name)["remote.storage.enable"]), "true") {
		return c.Tally.CheckStored(tenant.RemoteBytes)
	}
	return nil
}
