package rules

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/scram"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file lets a tenant follow its source, and keeps everybody else from changing who may use it meanwhile.

// followTenant decides on mirror.FollowTenant.
func (m *mirrorRules) followTenant(q *mirrorRequest, c *mirror.Change) ([]metarecord.Record, error) {
	link, err := m.linkOfChange(q, c)
	if err != nil {
		return nil, err
	}
	source := c.Source
	t := m.image.Tenants().Get(c.Tenant)
	state := m.image.Mirrors().Tenant(c.Tenant)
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
	case t == nil && m.wasTenantDeletedHere(link, source.Copy):
		return nil, errcode.PolicyViolation.Errorf("it was deleted here after it had been taken over; " +
			"exclude it from the link, and selecting it afterwards copies it again")
	}
	leadsBack := source.State != nil && source.State.SourceClusterID == m.image.ClusterID()
	rules := m.tenants()
	rules.Logger = q.logger
	f, err := rules.Follow(q.localCopy(c.Tenant), source.Copy, leadsBack)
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
	if len(e.finish()) > 0 {
		e.state.Version = source.Version
	}
	return e.finish(), nil
}

func (m *mirrorRules) wasTenantDeletedHere(link *mirror.Link, c *mirror.TenantCopy) bool {
	return m.image.Config(metadata.ResourceMirror, mirror.CreatedResource(link.Name))[mirror.DeletedTenantKey(c.Name)] == string(c.Prefix)
}

// noteSource takes in the tenant's state at the source, as it was together with the copy.
func (e *tenantEdit) noteSource(source *mirror.SourceTenant) {
	e.state.SourceDeleted = false
	e.state.SourceTopics = 0
	// A source that is itself a standby is not fenced: its primary takes the writes.
	standsStill := source.State.Is(mirror.Fenced)
	isOwnEarlier := source.State.Is(mirror.Fenced) && source.State.FencedBy == e.m.image.ClusterID() && source.Epoch() < e.state.Epoch
	e.state.SourceFenced = e.state.Is(mirror.Promoting) && standsStill && !isOwnEarlier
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

func (e *tenantEdit) suspendDeleted(q *mirrorRequest, t *tenant.Tenant, version mirror.Version) (_ []metarecord.Record, err error) {
	if e.state.SourceDeleted {
		return nil, nil
	}
	e.records, e.ledger, err = e.m.tenants().SuspendDeleted(t)
	if err != nil {
		return nil, err
	}
	q.logger.Warn("suspending a tenant that its source has deleted; this may be its last copy", "tenant", t.Name, "link", e.state.Link)
	e.state.SourceDeleted = true
	e.state.SourceFenced = false
	e.state.Version = version
	return e.finish(), nil
}

// checkServedHere refuses something new for a stored name whose tenant another cluster serves.
func checkServedHere(image *metadata.Image, name string) error {
	if err := metadata.CheckServedHere(image, tenant.PrefixOf(name)); err != nil {
		return errcode.PolicyViolation.Errorf("%v", err)
	}
	return nil
}

// limitToServed replaces a decision on users or ACLs by a refusal if another cluster serves their tenant. The operator is bound too,
// because the change would be lost. A fenced tenant keeps its revocations.
func (m *Manager) limitToServed(req kmsg.Request, d Decision) Decision {
	keys := []kmsg.Key{kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterUserSCRAMCredentials}
	if m.image.Mirrors() == nil || !slices.Contains(keys, kmsg.Key(req.Key())) {
		return d
	}
	for _, record := range d.Records {
		p, revokes := accessChange(m.image, req, record)
		state := m.image.Mirrors().Tenant(p)
		if state.IsCopied() || state.Is(mirror.Fenced) && !revokes {
			err := metadata.CheckServedHere(m.image, p)
			return Decision{Reply: api.ErrorResponse(req, errcode.PolicyViolation.Errorf("%v; change its users and ACLs there", err))}
		}
	}
	return d
}

// accessChange returns the tenant whose users or ACLs a record changes, if any, and whether it gives nobody more.
func accessChange(image *metadata.Image, req kmsg.Request, record metarecord.Record) (_ tenant.Prefix, revokes bool) {
	switch r := record.(type) {
	case *metarecord.AccessControlEntryRecord:
		return tenant.PrefixOfPrincipal(r.Principal), acl.FromRecord(r).Permission == acl.Deny
	case *metarecord.RemoveAccessControlEntryRecord:
		removed := acl.FromRecord(image.ACL(r.ID))
		return tenant.PrefixOfPrincipal(removed.Principal), removed.Permission == acl.Allow
	case *metarecord.UserScramCredentialRecord:
		alter, isAlter := req.(*kmsg.AlterUserSCRAMCredentialsRequest)
		return tenant.PrefixOf(r.Name), isAlter && scram.PurposeOf(alter) == scram.Revoke
	case *metarecord.RemoveUserScramCredentialRecord:
		return tenant.PrefixOf(r.Name), true
	}
	return "", false
}
