package produce

import (
	"chancery.example/chancery.git/gateway/internal/topicusage"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

// overQuota is, unlike THROTTLING_QUOTA_EXCEEDED, an error that every producer retries.
const overQuota = errcode.RequestTimedOut

// admit makes img the request's image, and checks the parts that have not been admitted yet.
func (p *produce) admit(img metadata.Reader) {
	p.imageOffset = img.Offset()
	for i := range p.parts {
		part := &p.parts[i]
		part.knownTopic, part.knownPartition = p.find(img, part)
		// A name gets its tenant's prefix, but an id can be anybody's. For this client, the topics of others do not exist.
		namesByID := p.r.Version >= 13
		if namesByID && !p.r.Conn.Sees(part.knownTopic) {
			p.refuseShared(img, part)
			part.knownTopic = nil
			part.knownPartition = nil
			continue
		}
		if part.state == partPending && !part.admitted {
			p.admitPart(img, part)
		}
	}
}

// admitPart refuses or admits a part. One whose partition the image lacks may stay undecided, for a later image.
func (p *produce) admitPart(img metadata.Reader, part *producePart) {
	if code, message := p.refusal(img, part); code != errcode.None {
		p.refuse(part, code, message)
		return
	}
	if invalidRecords, err := p.validate(img, part); err != nil {
		p.refuse(part, errcode.Of(err), errcode.Text(err))
		part.result.RecordErrors = invalidRecords
		return
	}
	if part.knownPartition != nil {
		part.admitted = true
		p.h.NoteUse(p.r, part.knownTopic.ID, topicusage.Write)
	}
}

func (p *produce) refuse(part *producePart, code errcode.Code, message string) {
	p.fail(part, code)
	part.state = partRefused
	part.result.ErrorMessage = message
}

// refuseShared tells a client that names a shared topic by its id not to try again.
func (p *produce) refuseShared(img metadata.Reader, part *producePart) {
	if part.knownTopic == nil || part.state != partPending {
		return
	}
	if shared := img.SharedWith(p.r.Conn.Tenant).Topic(part.knownTopic.ID); shared != nil && p.r.Access.DeniesTopic(shared, "") {
		p.refuse(part, errcode.TopicAuthorizationFailed, "The topic is shared with this tenant, which can only read it.")
	}
}

// refusal returns why the client may not write a batch. One for an unknown partition is judged again by a later image.
func (p *produce) refusal(img metadata.Reader, part *producePart) (code errcode.Code, message string) {
	switch {
	case p.r.Access.DeniesTopic(part.knownTopic, p.topics[part.topic].name):
		return errcode.TopicAuthorizationFailed, ""
	case part.knownPartition == nil:
		return errcode.None, ""
	case p.bypassesRegistry(part.knownTopic.Name):
		return errcode.TopicAuthorizationFailed, "The topic holds the schema registry, so writing to it needs Alter permission too."
	case part.size < 0:
		return errcode.InvalidRequest, ""
	case p.acks < storage.AcksAll || p.acks > storage.AcksLeader:
		return errcode.InvalidRequiredAcks, ""
	case internaltopic.Is(part.knownTopic.Name) && !p.isAdminTool():
		return errcode.InvalidTopicException, ""
	}
	if p.r.Conn.Tenant != "" {
		if err := img.Tenants().Get(p.r.Conn.Tenant).CheckWrite(); err != nil {
			return errcode.PolicyViolation, err.Error()
		}
	}
	// An idempotent batch is judged by its leader, which alone knows whether it is a retry of a stored batch.
	if p.r.Conn.Tally != nil && !part.id.idempotent {
		if err := p.checkRoom(img, part.knownTopic); err != nil {
			return errcode.Of(err), errcode.Text(err)
		}
	}
	if p.r.OverQuota {
		return overQuota, "The client is over its quota, and nothing was written. Retry after the throttle time."
	}
	return errcode.None, ""
}

// checkRoom returns an error if the client's tenant has no room in a tier that the topic uses. The leader asks the same rule.
func (p *produce) checkRoom(img metadata.Reader, topic *metadata.Topic) error {
	if p.r.Conn.Tally == nil {
		return nil
	}
	return p.r.Conn.Tally.CheckRoom(p.h.enabled(img, topic, configdef.RemoteStorageEnable))
}

// enabled returns the value of a boolean topic config.
func (h *Handler) enabled(img metadata.Reader, topic *metadata.Topic, key configdef.TopicKey[bool]) bool {
	node := metadata.Configs(img, h.Node)
	return key.Of(node.Layers(img.Config(metadata.ResourceTopic, topic.Name)))
}
