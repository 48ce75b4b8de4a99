package mirrors

import (
	"cmp"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file lets the deletion of a tenant's topic follow from the source. The mirror first becomes a deleted copy, which the tenant's next
// topic of that name, a day's time or the tenant's change of clusters removes.

func (e *topicEdit) delete(q *request, why string) {
	q.logger.Info("deleting a topic of a link", "topic", e.topic.Name, "id", e.topic.ID.String(), "reason", why)
	e.isDeleted = true
}

// isKept reports whether the operator wants a mirror's records even if its source deletes them. That is so if it was protected here or made
// an archive, or if the cluster deletes no topics. A protection that has only followed does not count: the tenant has lifted it since.
func (e *topicEdit) isKept() bool {
	configs := e.configs()
	isProtected := configdef.DeletionProtectionEnable.In(configs) && e.state.Overrides(string(configdef.DeletionProtectionEnable), configs)
	return isProtected || !e.state.FollowsStart(configs) || !configdef.DeleteTopicEnable.Of(e.m.node())
}

// awaitsDeletion reports whether the topic is a deleted copy that the operator has not chosen to keep since it became one.
func (e *topicEdit) awaitsDeletion() bool { return e.state.IsDeletedCopy() && !e.isKept() }

// followDeletion decides on mirror.FollowDeletion. A mirror that has already stopped without the source's word stays as it is, because the
// operator has been told that it is kept.
func (e *topicEdit) followDeletion(q *request, c *mirror.Change) error {
	whole := e.m.Image.Mirrors().Tenant(tenant.PrefixOf(e.topic.Name))
	switch {
	case !e.state.IsMirror() || !e.state.WithTenant || !whole.IsCopiedBy(e.state.Link):
		return e.refuse(c.Action, "a mirror that is copied with its tenant")
	case c.TopicID == "" || c.SourceID == "" || c.SourceID != e.state.SourceID:
		return errcode.InconsistentTopicId.Errorf("Topic '%s' mirrors the source's topic %s, not %.40q.", e.topic.Name, e.state.SourceID, c.SourceID)
	case e.state.HasLostSource() && !e.state.IsDeletedCopy():
		return nil
	}
	stop := &mirror.Stop{Reason: mirror.Deleted, Detail: "The tenant has deleted the topic at the source."}
	all := &mirror.Change{}
	for number := range int32(len(e.topic.Partitions)) {
		all.Partitions = append(all.Partitions, mirror.PartitionChange{Number: number, Partition: mirror.Partition{Stop: stop}})
	}
	switch {
	case e.isKept() || whole.SourceDeleted:
		e.state.DeletedMs = 0
	case c.Delete:
		e.delete(q, "its tenant has deleted it at the source")
	default:
		e.state.DeletedMs = cmp.Or(e.state.DeletedMs, e.m.Now.UnixMilli())
		e.enter(mirror.Mirroring) // It takes no part in a promotion that has begun.
		e.state.Hold = false
	}
	return e.stop(all)
}

// freeNamesOfShares deletes the deleted copies under whose names the tenant now reads topics of others.
func (e *tenantEdit) freeNamesOfShares(q *request, shares []mirror.Share) {
	for _, as := range lists.Distinct(lists.Map(shares, func(s mirror.Share) string { return s.As })) {
		t := e.m.Image.TopicByName(e.prefix.Add(as))
		if t == nil {
			continue
		}
		if topic := e.m.editTopic(t); topic.awaitsDeletion() {
			topic.delete(q, "its tenant has deleted it at the source, and a shared topic has its name")
			e.records = append(e.records, topic.finish()...)
		}
	}
}

// drop deletes a fenced topic in the reversal of its tenant. Its protection holds unless the tenant has deleted it at the source, for which it
// had to lift the protection there.
func (e *topicEdit) drop(q *request, c *mirror.Change) error {
	switch {
	case c.TopicID != e.topic.ID.String():
		return otherTopic(e.topic, c.TopicID)
	case !e.is(mirror.Fenced):
		return e.refuse(mirror.Drop, "a fenced topic")
	case !configdef.DeleteTopicEnable.Of(e.m.node()):
		return nil // It stays fenced.
	case !c.DeletedAtSource && configdef.DeletionProtectionEnable.In(e.configs()):
		return configdef.ErrProtected(e.topic.Name, "was not deleted")
	}
	e.delete(q, "its tenant is reversed, and the source does not have it")
	return nil
}
