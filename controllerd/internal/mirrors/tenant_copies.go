package mirrors

import (
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file lets a tenant follow its source.

// followTenant decides on mirror.FollowTenant.
func (m *Rules) followTenant(q *request, c *mirror.Change) ([]metarecord.Record, error) {
	link, err := m.linkOfChange(q, c)
	if err != nil {
		return nil, err
	}
	source := c.Source
	t := m.Image.Tenants().Get(c.Tenant)
	state := m.Image.Mirrors().Tenant(c.Tenant)
	switch {
	case !link.CopiesTenants():
		return nil, errcode.PolicyViolation.Errorf("link %s copies no tenants", link.Name)
	case t != nil && !state.IsCopiedBy(link.Name):
		return nil, errcode.DuplicateResource.Errorf("tenant %s has the prefix %s here, and link %s does not copy it", t.Name, t.Prefix, link.Name)
	case t != nil && source.Version.Precedes(state.Version):
		return nil, errcode.RequestTimedOut.Errorf("a gateway of the source has answered with older metadata than has followed")
	case t != nil && source.Deleted:
		return m.editTenant(t.Name, t.Prefix).suspendDeleted(q, t, source.Version)
	case source.Copy == nil || source.Copy.Prefix != c.Tenant:
		return nil, errcode.InvalidRequest.Errorf("the copy of the tenant with the prefix %s is missing", c.Tenant)
	case t != nil && (t.Name != source.Copy.Name || t.ClusterID != source.Copy.ClusterID):
		return nil, errcode.InconsistentClusterId.Errorf("another tenant than %s has the prefix %s at the source", t.Name, t.Prefix)
	case t == nil && metadata.LedgerOf(m.Image, link.Name).HasDeletedTenant(source.Copy.Name, c.Tenant):
		return nil, errcode.PolicyViolation.Errorf("it was deleted here after it had been taken over; " +
			"exclude it from the link, and selecting it afterwards copies it again")
	}
	isReversed := source.State != nil && source.State.SourceClusterID == m.Image.ClusterID()
	rules := *m.Tenants
	rules.Logger = q.logger
	f, err := rules.Follow(q.localCopy(c.Tenant), source.Copy, isReversed)
	if err != nil {
		return nil, err
	}
	q.outcomes[c.Tenant] = f.TenantOutcome
	e := m.editTenant(source.Copy.Name, c.Tenant)
	e.records = f.Records
	e.ledger = f.Ledger
	if t == nil {
		e.state = mirror.Tenant{Link: link.Name, SourceClusterID: link.SourceClusterID}
		e.enter(mirror.Mirroring)
	}
	e.noteSource(source)
	e.freeNamesOfShares(q, source.Copy.Shares)
	// The version is stored only together with a real change, so that a newer copy with the same contents writes no record.
	if len(e.finish()) > 0 {
		e.state.Version = source.Version
	}
	return e.finish(), nil
}

// noteSource updates the tenant's state here from its state at the source, which was read together with the copy. During a promotion it decides
// whether the source is fenced. Until then it keeps the epoch here above the source's, or the source would refuse the fence.
func (e *tenantEdit) noteSource(source *mirror.SourceTenant) {
	e.state.SourceDeleted = false
	e.state.SourceTopics = 0
	// A source that is itself a standby is not fenced: its primary takes the writes.
	isFenced := source.State.Is(mirror.Fenced)
	// A fence that this cluster set for an earlier promotion, which was resumed, does not count for this one.
	isEarlierFence := isFenced && source.State.FencedBy == e.m.Image.ClusterID() && source.Epoch() < e.state.Epoch
	e.state.SourceFenced = e.state.Is(mirror.Promoting) && isFenced && !isEarlierFence
	switch {
	case e.state.SourceFenced:
		e.state.SourceTopics = source.Topics
		e.state.Epoch = max(e.state.Epoch, source.Epoch())
	case e.state.Is(mirror.Promoting):
		e.state.Epoch = max(e.state.Epoch, source.Epoch()+1)
	default:
		e.state.Epoch = max(e.state.Epoch, source.Epoch())
	}
}

func (e *tenantEdit) suspendDeleted(q *request, t *tenant.Tenant, version mirror.Version) (_ []metarecord.Record, err error) {
	if e.state.SourceDeleted {
		return nil, nil
	}
	e.records, e.ledger, err = e.m.Tenants.SuspendDeleted(t)
	if err != nil {
		return nil, err
	}
	q.logger.Warn("suspending a tenant that its source has deleted; this may be its last copy", "tenant", t.Name, "link", e.state.Link)
	e.state.SourceDeleted = true
	e.state.SourceFenced = false
	e.state.Version = version
	// The tenant may have deleted its topics just before it was deleted itself. Their copies become stopped mirrors, which stay.
	err = e.eachTopic(func(topic *topicEdit) error {
		topic.state.DeletedMs = 0
		return nil
	})
	return e.finish(), err
}
