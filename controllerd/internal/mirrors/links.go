package mirrors

import (
	"context"
	"maps"
	"slices"

	"chancery.example/chancery.git/controllerd/internal/topicids"
	"chancery.example/chancery.git/services/access/naming"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	maxLinks          = 256
	maxClusterIDBytes = 255
	// These limit the list of ACLs and quotas that one link has created.
	maxCreatedEntries    = 100_000
	maxCreatedEntryBytes = 8192
)

func (m *Rules) link(name string) (*mirror.Link, error) {
	if link := m.Image.Mirrors().Link(name); link != nil {
		return link, nil
	}
	return nil, errcode.ResourceNotFound.Errorf("There is no link %.100q.", name)
}

// completeLink checks a link that a client proposes, and sets the fields that are not the client's. old is nil for a new link.
func (m *Rules) completeLink(link, old *mirror.Link) error {
	link.Prefix = ""
	link.SourceClusterID = ""
	link.StartSetMs = m.Now.UnixMilli()
	link.OnlyOwn = old == nil || old.OnlyOwn
	if err := link.Check(); err != nil {
		return err
	}
	if err := naming.CheckLink(m.Image.Tenants(), link, old); err != nil {
		return err
	}
	if old != nil {
		link.SourceClusterID = old.SourceClusterID
		if link.StartMs == old.StartMs {
			link.StartSetMs = old.StartSetMs
		}
	}
	if link.Tenant != "" {
		t := m.Image.Tenants().Named(link.Tenant)
		if t == nil {
			return errcode.ResourceNotFound.Errorf("There is no tenant %.100q.", link.Tenant)
		}
		link.Prefix = t.Prefix
	}
	nodes := len(m.Image.Brokers()) // Whole tenants may go to any pool.
	if !link.CopiesTenants() {
		nodes = len(metadata.NodesIn(m.Image, m.Image.Tenants().Pools(link.Prefix).Storage))
	}
	if int(link.ReplicationFactor) > nodes {
		return errcode.InvalidReplicationFactor.Errorf("The link asks for %d replicas, but the cluster has %d storage node(s) for its topics.",
			link.ReplicationFactor, nodes)
	}
	return m.node().CheckTopic(link.Configs, nil)
}

func (m *Rules) createLink(q *request, link mirror.Link) ([]metarecord.Record, error) {
	old := m.Image.Mirrors().Link(link.Name)
	if err := m.completeLink(&link, old); err != nil {
		return nil, err
	}
	switch {
	case old != nil && mirror.Encode(old) == mirror.Encode(&link):
		return nil, nil
	case old != nil:
		return nil, errcode.DuplicateResource.Errorf("Link %s exists already, with other settings. Alter it, or choose another name.", link.Name)
	case len(m.Image.Mirrors().Links())+q.newLinks >= maxLinks:
		return nil, errcode.PolicyViolation.Errorf("A cluster can have at most %d links.", maxLinks)
	}
	q.newLinks++
	return append(metadata.StoreLink(m.Image, &link), m.LeaveSharedProducerIDs()...), nil
}

func (m *Rules) alterLink(link mirror.Link) ([]metarecord.Record, error) {
	old, err := m.link(link.Name)
	if err != nil {
		return nil, err
	}
	if link.Tenant != old.Tenant {
		return nil, errcode.InvalidConfig.Errorf("The tenant of link %s cannot change. Create another link.", link.Name)
	}
	if err := m.completeLink(&link, old); err != nil {
		return nil, err
	}
	if copied := m.copiedTenants(link.Name); len(copied) > 0 && !link.CopiesTenants() {
		return nil, errcode.PolicyViolation.Errorf("Link %s copies %d tenant(s), such as %s, and needs its --tenants for as long.", link.Name, len(copied), copied[0])
	}
	// Excluding a topic or a tenant that was deleted here, and selecting it again, is the way to mirror it once more.
	forgotten := metadata.LedgerOf(m.Image, link.Name).ForgetDeletions(selector(&link), link.Tenants.Selects)
	return append(metadata.StoreLink(m.Image, &link), forgotten...), nil
}

// copiedTenants returns the names of the tenants that follow a link, in order.
func (m *Rules) copiedTenants(link string) []string {
	return lists.Pick(m.Image.Tenants().All(), func(t *tenant.Tenant) (string, bool) {
		return t.Name, m.Image.Mirrors().Tenant(t.Prefix).IsCopiedBy(link)
	})
}

// deleteLink leaves the ACLs and quotas that the link has created, since the promoted topics' clients need them.
func (m *Rules) deleteLink(name string) ([]metarecord.Record, error) {
	if copied := m.copiedTenants(name); len(copied) > 0 {
		return nil, errcode.PolicyViolation.Errorf("Link %s copies %d tenant(s), such as %s. Promote them or fail over; or exclude them "+
			"from the link and delete them.", name, len(copied), copied[0])
	}
	mirrors, gone := m.topicsOfLink(name)
	if len(mirrors) > 0 {
		return nil, errcode.PolicyViolation.Errorf("Link %s has %d mirror topic(s), such as '%s'. Promote them or fail over; or exclude them "+
			"from the link and delete them.", name, len(mirrors), slices.Min(mirrors))
	}
	slices.SortFunc(gone, func(a, b uuid.UUID) int { return slices.Compare(a[:], b[:]) })
	return slices.Concat(metadata.RemoveLink(m.Image, name), topicids.Retire(m.Image, m.Now, gone)), nil
}

// topicsOfLink returns the names of a link's mirrors that have not ended, and the ids of the states that have no topic.
func (m *Rules) topicsOfLink(name string) (mirrors []string, gone []uuid.UUID) {
	for id, state := range m.Image.Mirrors().Topics() {
		switch t := m.Image.Topic(id); {
		case state.Link != name:
		case t == nil: // A controller of an older release has deleted it.
			gone = append(gone, id)
		case state.IsReadOnly():
			mirrors = append(mirrors, t.Name)
		}
	}
	return mirrors, gone
}

func (m *Rules) identifySource(name, clusterID string) ([]metarecord.Record, error) {
	old, err := m.link(name)
	switch {
	case err != nil:
		return nil, err
	case clusterID == "" || len(clusterID) > maxClusterIDBytes:
		return nil, errcode.InvalidRequest.Errorf("The source's cluster id has %d bytes, expected 1 to %d.", len(clusterID), maxClusterIDBytes)
	case old.SourceClusterID != "" && old.SourceClusterID != clusterID:
		return nil, errcode.InconsistentClusterId.Errorf("Link %s mirrors the cluster %s, not %s.", name, old.SourceClusterID, clusterID)
	}
	link := *old
	link.SourceClusterID = clusterID
	return metadata.StoreLink(m.Image, &link), nil
}

// rebindLink lets a link lead to a cluster that has taken the place of its source. That cluster must have proved it by fencing a tenant which
// the link once brought here. Nothing may still follow the former source, since it would then follow a cluster that never had it.
func (m *Rules) rebindLink(name, clusterID string) ([]metarecord.Record, error) {
	old, err := m.link(name)
	if err != nil || old.SourceClusterID == clusterID {
		return nil, err
	}
	hasFenced := slices.ContainsFunc(m.Image.Tenants().All(), func(t *tenant.Tenant) bool {
		state := m.Image.Mirrors().Tenant(t.Prefix)
		return state.Is(mirror.Fenced) && state.Link == name && state.FencedBy == clusterID
	})
	if !hasFenced || clusterID == "" {
		return nil, errcode.InconsistentClusterId.Errorf("Link %s mirrors the cluster %s, and the cluster %.60q has fenced none of its tenants.",
			name, old.SourceClusterID, clusterID)
	}
	const stillCopies = "Link %s still copies %s from the cluster %s. Fail it over or delete it first, or reverse with another link."
	if copied := m.copiedTenants(name); len(copied) > 0 {
		return nil, errcode.PolicyViolation.Errorf(stillCopies, name, "tenant "+copied[0], old.SourceClusterID)
	}
	if mirrors, _ := m.topicsOfLink(name); len(mirrors) > 0 {
		return nil, errcode.PolicyViolation.Errorf(stillCopies, name, "topic '"+slices.Min(mirrors)+"'", old.SourceClusterID)
	}
	link := *old
	link.SourceClusterID = clusterID
	return metadata.StoreLink(m.Image, &link), nil
}

func (m *Rules) rememberCreated(name string, entries map[string]string) (records []metarecord.Record, _ error) {
	if _, err := m.link(name); err != nil {
		return nil, err
	}
	ledger := metadata.LedgerOf(m.Image, name)
	stored := ledger.Entries()
	count := len(stored)
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		value := entries[key]
		if size := len(key) + len(value); size > maxCreatedEntryBytes {
			return nil, errcode.InvalidRequest.Errorf("The entry %.100q has %d bytes, expected at most %d.", key, size, maxCreatedEntryBytes)
		}
		if stored[key] != "" {
			count--
		}
		if value != "" {
			count++
		}
		records = append(records, ledger.Store(key, value)...)
	}
	if count > maxCreatedEntries {
		return nil, errcode.PolicyViolation.Errorf("Link %s would have created %d ACLs and quotas; the limit is %d.", name, count, maxCreatedEntries)
	}
	return records, nil
}

// CheckNotMirroredAgain refuses to delete a mirror that would be back within seconds, or when its trial ends.
func CheckNotMirroredAgain(image *metadata.Image, t *metadata.Topic) error {
	state := image.Mirrors().Topic(t.ID)
	if state.IsTried() {
		return errTried(t.Name)
	}
	if !state.IsReadOnly() || !linkSelects(image, state.Link, t.Name) {
		return nil
	}
	for _, p := range state.Partitions {
		if p.Stop != nil && p.Stop.Reason == mirror.Deleted {
			return nil
		}
	}
	if image.Mirrors().Tenant(tenant.PrefixOf(t.Name)).IsCopiedBy(state.Link) {
		return errcode.PolicyViolation.Errorf("Link %s would mirror topic '%s' again, with its tenant. Delete it at the source first.", state.Link, t.Name)
	}
	return errcode.PolicyViolation.Errorf("Link %s would mirror topic '%s' again. Exclude the topic from the link first.",
		state.Link, t.Name)
}

// NoteDeleted returns the record that keeps a link from bringing back a topic which is deleted after its mirror has ended.
// A fenced one lives on in another cluster, and is welcome as a mirror.
func NoteDeleted(image *metadata.Image, t *metadata.Topic) []metarecord.Record {
	state := image.Mirrors().Topic(t.ID)
	if state == nil || state.IsReadOnly() || state.State == mirror.Fenced || !linkSelects(image, state.Link, t.Name) {
		return nil
	}
	ledger := metadata.LedgerOf(image, state.Link)
	name := image.Mirrors().Link(state.Link).Prefix.Cut(t.Name)
	if ledger.HasDeletedTopic(name, state.SourceID) {
		return nil
	}
	return []metarecord.Record{ledger.DeletedTopicRecord(name, state.SourceID)}
}

func linkSelects(image *metadata.Image, name, topic string) bool {
	link := image.Mirrors().Link(name)
	if link != nil && link.TenantOf(topic) != "" {
		return image.Mirrors().Tenant(link.TenantOf(topic)).IsCopiedBy(name)
	}
	return link != nil && link.Prefix.Owns(topic) && selector(link)(link.Prefix.Cut(topic))
}

// selector returns a test for whether a link selects a topic of its source.
func selector(link *mirror.Link) func(name string) bool {
	matcher, _ := link.Topics.Compile() // It was checked before it was stored.
	return func(name string) bool {
		selected, _ := matcher.Selects(context.Background(), name)
		return selected
	}
}
