package handler

import (
	"strings"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/tenantusage"
)

// failIfFull fails a part if the client's tenant has no room in a tier that the topic uses.
func (p *produce) failIfFull(img metadata.Reader, topic string, part *producePart) bool {
	tally := p.r.Conn.Tally
	if tally == nil {
		return false
	}
	err := tally.CheckStored(tenantusage.LocalBytes)
	if err == nil && strings.EqualFold(strings.TrimSpace(img.Config(metadata.ResourceTopic, topic)["remote.storage.enable"]), "true") {
		err = tally.CheckStored(tenantusage.RemoteBytes)
	}
	if err != nil {
		p.fail(part, errcode.Of(err))
		part.result.ErrorMessage = errcode.Text(err)
	}
	return err != nil
}
