package mirrors

import (
	"cmp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/tenantcopy"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file has the actions on a whole tenant. Each changes the tenant's state and those of its topics in one batch, so that no
// application ever has only some of its topics in this cluster.

// tenantEdit is a change of one tenant's mirror state in the making.
type tenantEdit struct {
	m      *Rules
	name   string
	prefix tenant.Prefix
	// state is a copy. Its State is empty for an ordinary tenant.
	state mirror.Tenant
	// ledger replaces the tenant's, unless it is nil.
	ledger  tenantcopy.Ledger
	records []metarecord.Record
}

func (m *Rules) editTenant(name string, prefix tenant.Prefix) *tenantEdit {
	return &tenantEdit{m: m, name: name, prefix: prefix, state: *cmp.Or(m.Image.Mirrors().Tenant(prefix), &mirror.Tenant{})}
}

func (e *tenantEdit) finish() []metarecord.Record {
	records := e.records
	if e.ledger != nil {
		records = append(records, metadata.StoreTenantLedger(e.m.Image, e.prefix, e.ledger)...)
	}
	if e.state == (mirror.Tenant{}) {
		return records
	}
	return append(records, metadata.StoreMirrorTenant(e.m.Image, e.prefix, &e.state)...)
}

func (e *tenantEdit) enter(state mirror.State) {
	if e.state.State != state {
		e.state.State = state
		e.state.SinceMs = e.m.Now.UnixMilli()
	}
}

func (e *tenantEdit) refuse(action mirror.Action, wants string) error {
	return errcode.PolicyViolation.Errorf("Tenant %s is %s, and %s is only for %s.", e.name, cmp.Or(e.state.State, "not copied"), action, wants)
}

// eachTopic applies a change to the tenant's topics.
func (e *tenantEdit) eachTopic(change func(*topicEdit) error) error {
	topics := slices.SortedFunc(e.m.Image.TopicsOf(e.prefix), func(a, b *metadata.Topic) int { return strings.Compare(a.Name, b.Name) })
	for _, t := range topics {
		topic := e.m.editTopic(t)
		if err := change(topic); err != nil {
			return err
		}
		e.records = append(e.records, topic.finish()...)
	}
	return nil
}

// isOwn reports whether a topic is a running mirror of the tenant's link, and no copy that is about to be deleted.
func (e *tenantEdit) isOwn(topic *topicEdit) bool {
	return topic.state.IsMirror() && topic.state.Link == e.state.Link && !topic.awaitsDeletion()
}

// partOf returns what a change has for one topic.
func partOf(c *mirror.Change, topic *topicEdit) (*mirror.Change, error) {
	part := c.Topics[topic.topic.Name]
	part.Action = c.Action
	part.Topic = topic.topic.Name
	part.LinkName = c.LinkName
	if part.TopicID != "" && part.TopicID != topic.topic.ID.String() {
		return nil, otherTopic(topic.topic, part.TopicID)
	}
	return &part, cmp.Or(checkListedPartitions(&part, len(topic.topic.Partitions)), checkSourceEpochs(&part))
}

// changeTenant decides on an action on a tenant that exists.
func (m *Rules) changeTenant(q *request, c *mirror.Change) ([]metarecord.Record, error) {
	t := m.Image.Tenants().Get(c.Tenant)
	if t == nil {
		return nil, errcode.ResourceNotFound.Errorf("No tenant has the prefix %s.", c.Tenant)
	}
	if err := m.checkConfirmed(c.Action); err != nil {
		return nil, err
	}
	e := m.editTenant(t.Name, t.Prefix)
	var err error
	switch c.Action {
	case mirror.Resume:
		err = e.resume()
	case mirror.Promote:
		err = e.promote(q, c)
	case mirror.Seal, mirror.FailOver:
		err = e.takeOver(q, c)
	case mirror.Try:
		err = e.beginTrial(c)
	case mirror.Discard:
		err = e.discardTrial()
	case mirror.AdvanceTrial:
		err = e.advanceTrial(q, c)
	case mirror.ConfirmFence:
		e.state.SourceFenced = e.state.SourceFenced || (e.state.Is(mirror.FailedOver) && e.state.Epoch == c.Epoch)
	case mirror.Fence:
		err = e.fence(c)
	case mirror.Unfence:
		err = e.unfence(c)
	default:
		err = e.reverse(q, c, t)
	}
	if err != nil {
		return nil, err
	}
	return e.finish(), nil
}

func (e *tenantEdit) resume() error {
	if !e.state.IsCopied() {
		return e.refuse(mirror.Resume, "a tenant that is copied")
	}
	if e.state.Trial != "" {
		return errTrialFirst(e.name)
	}
	e.enter(mirror.Mirroring)
	e.state.Hold = false
	e.state.SourceFenced = false
	return e.eachTopic(func(topic *topicEdit) error {
		if !e.isOwn(topic) {
			return nil
		}
		return topic.applyToMirror(&mirror.Change{Action: mirror.Resume})
	})
}

func (e *tenantEdit) promote(q *request, c *mirror.Change) error {
	if err := e.checkReadsNoTrial(q); err != nil {
		return err
	}
	switch {
	case e.state.Is(mirror.Promoted):
		return nil
	case !e.state.IsCopied():
		return e.refuse(c.Action, "a tenant that is copied")
	case e.state.Trial != "":
		return errTrialFirst(e.name)
	case e.state.SourceDeleted:
		return errcode.PolicyViolation.Errorf("The source has deleted tenant %s. Fail it over to keep it.", e.name)
	case e.state.Is(mirror.Mirroring):
		e.state.Epoch++
	case e.state.Hold != c.Hold:
		e.state.SinceMs = e.m.Now.UnixMilli()
	}
	e.enter(mirror.Promoting)
	e.state.Hold = c.Hold
	return e.eachTopic(func(topic *topicEdit) error {
		switch {
		case !e.isOwn(topic):
			return nil
		case topic.state.SourceIsDeleted():
			return errcode.PolicyViolation.Errorf("The source has deleted topic '%s', which would come back. Delete it here first.", topic.topic.Name)
		}
		return topic.promote(c)
	})
}

// takeOver ends the copying of a tenant, for a promotion or a failover. The tenant's own state becomes Promoted or FailedOver at once. Its topics
// only become Sealed, so its clients wait until each topic is opened. A failover first ends a trial, and goes on from advanceTrial.
func (e *tenantEdit) takeOver(q *request, c *mirror.Change) error {
	failover := c.Action == mirror.FailOver
	if err := e.checkReadsNoTrial(q); err != nil {
		return err
	}
	if failover && e.endTrial() {
		e.state.Failover = true
		return nil
	}
	return e.seal(q, c)
}

func (e *tenantEdit) seal(q *request, c *mirror.Change) error {
	failover := c.Action == mirror.FailOver
	switch {
	case e.state.HasEnded():
		return nil
	case !e.state.IsCopied():
		return e.refuse(c.Action, "a tenant that is copied")
	case failover && e.state.Is(mirror.Mirroring):
		e.state.Epoch++
	case failover: // It replaces a promotion, which has raised the epoch already.
	case !e.state.Is(mirror.Promoting) || e.state.Hold || !e.state.SourceFenced || e.state.Epoch != c.Epoch:
		return e.refuse(c.Action, "a promotion that has fenced its source")
	}
	e.state.Failover = failover
	e.state.Hold = false
	e.enter(e.ended())
	return e.eachTopic(func(topic *topicEdit) error {
		topic.state.Trial = false
		if topic.awaitsDeletion() {
			topic.delete(q, "its tenant has deleted it at the source, and now changes clusters")
			return nil
		}
		topic.state.DeletedMs = 0
		if !e.isOwn(topic) {
			topic.unfence() // The source lacked it when the tenant was reversed.
			return nil
		}
		if _, listed := c.Topics[topic.topic.Name]; !listed && !failover {
			return errcode.PolicyViolation.Errorf("Topic '%s' has not been compared with the source yet.", topic.topic.Name)
		}
		part, err := partOf(c, topic)
		if err != nil && failover { // The link has replaced the topic since the command read it. Only the figures of the loss are missing.
			return topic.seal(&mirror.Change{Action: c.Action})
		}
		if err != nil {
			return err
		}
		return topic.seal(part)
	})
}

func (e *tenantEdit) ended() mirror.State {
	if e.state.Failover {
		return mirror.FailedOver
	}
	return mirror.Promoted
}

// fence stops the writes to all of a tenant's topics. The request comes from the link of the cluster c.By, which takes the tenant over, or from
// the operator if c.By is empty. A link must bring a higher epoch than the tenant has here; see mirror.Tenant.Epoch.
func (e *tenantEdit) fence(c *mirror.Change) error {
	switch {
	case e.state.IsCopied():
		return errcode.PolicyViolation.Errorf("Tenant %s is itself copied, by link %s, and cannot be fenced.", e.name, e.state.Link)
	case c.By == e.m.Image.ClusterID():
		return errcode.InconsistentClusterId.Errorf("The address of a link's source leads to this cluster itself.")
	case e.state.Is(mirror.Fenced):
		if c.By == e.state.FencedBy { // Otherwise a second cluster could take the first one's fence back.
			e.state.Epoch = max(e.state.Epoch, c.Epoch)
		}
		return nil
	case c.By != "" && c.Epoch <= e.state.Epoch:
		return errcode.PolicyViolation.Errorf("Tenant %s has been taken over or resumed here since.", e.name)
	}
	e.enter(mirror.Fenced)
	e.state.Epoch = max(e.state.Epoch, c.Epoch)
	e.state.FencedBy = c.By
	return e.eachTopic(func(topic *topicEdit) error {
		if topic.state.IsReadOnly() { // Its writers are at its own source.
			return nil
		}
		return topic.fence()
	})
}

// unfence lifts a tenant's fence. The operator may lift any fence, and a link only the one that its own cluster has set. The tenant keeps the
// fence's epoch, so a link whose fence the operator has lifted cannot set it again.
func (e *tenantEdit) unfence(c *mirror.Change) error {
	isNotOwnFence := c.By != "" && (c.By != e.state.FencedBy || c.Epoch < e.state.Epoch)
	if !e.state.Is(mirror.Fenced) || isNotOwnFence {
		return nil
	}
	fencedMs := e.state.SinceMs
	e.state.FencedBy = ""
	if e.state.Link == "" {
		e.enter("")
	} else {
		e.enter(e.ended())
	}
	return e.eachTopic(func(topic *topicEdit) error {
		if topic.state.SinceMs >= fencedMs { // An earlier fence is somebody else's.
			topic.unfence()
		}
		return nil
	})
}

// reverse makes a fenced tenant follow the cluster that has taken it over. A topic that the change neither lists nor drops stays fenced.
func (e *tenantEdit) reverse(q *request, c *mirror.Change, t *tenant.Tenant) error {
	link, err := e.m.link(c.LinkName)
	switch {
	case err != nil:
		return err
	case !link.CopiesTenants():
		return errcode.PolicyViolation.Errorf("Link %s copies no tenants. Give it --tenants first.", link.Name)
	case link.SourceClusterID == "" || link.SourceClusterID == e.m.Image.ClusterID():
		return errcode.PolicyViolation.Errorf("Link %s has not reached another cluster yet.", link.Name)
	case e.state.IsCopiedBy(link.Name):
		return nil
	case !e.state.Is(mirror.Fenced):
		return e.refuse(c.Action, "a fenced tenant")
	}
	e.ledger = e.m.Tenants.Adopt(q.localCopy(t.Prefix))
	e.state = mirror.Tenant{Link: link.Name, SourceClusterID: link.SourceClusterID, Epoch: e.state.Epoch}
	e.enter(mirror.Mirroring)
	return e.eachTopic(func(topic *topicEdit) error {
		if dropped, listed := c.Dropped[topic.topic.Name]; listed {
			return topic.drop(q, &dropped)
		}
		if _, listed := c.Topics[topic.topic.Name]; !listed {
			return nil
		}
		part, err := partOf(c, topic)
		if err != nil {
			return err
		}
		return topic.reverse(link, part)
	})
}

// checkNotPartOfTenant refuses to end or fence one topic of a tenant that another cluster serves.
func (e *topicEdit) checkNotPartOfTenant(action mirror.Action) error {
	p := tenant.PrefixOf(e.topic.Name)
	tenantActions := []mirror.Action{mirror.Promote, mirror.FailOver, mirror.Seal, mirror.Fence, mirror.Unfence}
	undoesPromotion := action == mirror.Resume && e.is(mirror.Promoting)
	needsWholeTenant := slices.Contains(tenantActions, action) || undoesPromotion
	if t := e.m.Image.Tenants().Get(p); t != nil && needsWholeTenant && e.m.Image.Mirrors().Tenant(p).IsElsewhere() {
		return errcode.PolicyViolation.Errorf("Topic '%s' belongs to tenant %s, which changes clusters only as a whole. Use --tenant %[2]s.",
			e.topic.Name, t.Name)
	}
	return nil
}
