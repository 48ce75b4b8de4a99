package plan

import (
	"maps"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file decides what a link does about each tenant of its source. Both clusters may have a link to the other, and each tenant has
// its own roles, which only its two states tell.

// Tenants has the states of the tenants that a link copies or has copied.
type Tenants map[tenant.Prefix]*mirror.Tenant

// TenantsOf returns a link's tenants.
func TenantsOf(image metadata.Reader, link *mirror.Link) Tenants {
	all := Tenants{}
	for p, state := range image.Mirrors().Tenants() {
		if state.Link == link.Name {
			all[p] = state
		}
	}
	return all
}

// Released returns the tenants that are being promoted, without those whose promotion the operator holds.
func (all Tenants) Released() (released []tenant.Prefix) {
	for p, state := range all {
		if state.Is(mirror.Promoting) && !state.Hold {
			released = append(released, p)
		}
	}
	return released
}

// Place is what a link does about one tenant of its source: it copies the tenant, ignores it, or reports why it skips it.
type Place struct {
	report.SelectedTenant
	// Follows means that the link copies the tenant, or is to create it.
	Follows bool
	// Ignored means that it does not count as selected.
	Ignored bool
	// DeletedTopics has the ids of the source's own deleted copies, if it is a standby.
	DeletedTopics []string
}

// PlaceOf decides on a tenant that the source lists. selected says whether the link's selection of tenants matches its name. A selected tenant
// that is not copied gets a reason, unless this cluster serves it and the source does not.
func PlaceOf(image metadata.Reader, link *mirror.Link, there *mirror.SourceTenant, selected bool) Place {
	p := Place{SelectedTenant: report.SelectedTenant{Name: there.Name, Prefix: there.Prefix, Topics: there.Topics}, DeletedTopics: there.DeletedTopics}
	local := image.Tenants().Get(there.Prefix)
	here := image.Mirrors().Tenant(there.Prefix)
	isSame := local != nil && local.Name == there.Name && local.ClusterID == there.ClusterID
	isStandbyOfThis := there.State.IsCopied() && there.State.SourceClusterID == image.ClusterID()
	isServedHere := isSame && !here.IsElsewhere()
	p.Reversible = selected && isSame && !here.IsCopied() && !there.State.IsElsewhere() && link.SourceClusterID != image.ClusterID()
	p.TakenOver = p.Reversible && there.State.HasEnded() && (here.Is(mirror.Fenced) || here == nil || here.Epoch < there.Epoch())
	switch {
	case isSame && here.IsCopiedBy(link.Name):
		p.Follows = true
		if by := there.State; by.Is(mirror.Fenced) && by.FencedBy != "" && by.FencedBy != image.ClusterID() {
			p.Skipped = "cluster " + by.FencedBy + " has taken it over, so nothing new arrives until the source is reversed"
		}
	case !selected, isServedHere && there.State.IsElsewhere(), local == nil && isStandbyOfThis && there.State.SourceDeleted:
		p.Ignored = true
	case isSame && here.IsCopied():
		p.Skipped = "link " + here.Link + " copies it"
	case p.TakenOver:
		p.Skipped = "the source has taken it over; 'chancery mirrors reverse --link " + link.Name + "' makes this cluster its standby"
	case isServedHere && here.Is(mirror.FailedOver) && !here.SourceFenced: // The link is about to fence it there.
	case isServedHere:
		p.Skipped = "both clusters serve it; in the one that is to be its standby, run 'chancery mirrors reverse --link LINK --tenant " + there.Name + "'"
	case isSame && !there.State.IsElsewhere():
		p.Skipped = "it is fenced here; 'chancery mirrors reverse --link " + link.Name + " --tenant " + there.Name + "' makes this cluster its standby"
	case there.State.Is(mirror.Fenced):
		p.Skipped = "it is fenced at the source, and not served here; resume, reverse or delete it there"
	case isStandbyOfThis:
		p.Skipped = "the source is its standby, but this cluster does not serve it; fail it over there"
	case local != nil:
		p.Skipped = "another tenant, " + local.Name + ", has its prefix here"
	case image.Tenants().Named(there.Name) != nil:
		p.Skipped = "another tenant has its name here; delete that one, or keep the link of its own"
	default:
		p.Follows = true
	}
	return p
}

// FenceStep returns the change that a link must send its source about a tenant's fence, and whether there is one. A promotion that is not held,
// or a failover, fences the tenant there. A promotion that was resumed takes this cluster's fence back. self is this cluster's id.
func FenceStep(self string, here *mirror.Tenant, there *mirror.SourceTenant) (mirror.Change, bool) {
	c := mirror.Change{Action: mirror.Fence, Tenant: there.Prefix, By: self, Epoch: here.Epoch}
	hasOwnFence := there.State.Is(mirror.Fenced) && there.State.FencedBy == self
	switch {
	case there.Deleted:
		return c, false
	case here.Is(mirror.Mirroring):
		c.Action = mirror.Unfence
		return c, hasOwnFence && there.Epoch() <= here.Epoch
	case here.Is(mirror.Promoting) && !here.Hold, here.Is(mirror.FailedOver) && !here.SourceFenced:
		return c, (hasOwnFence || !there.State.IsElsewhere()) && there.Epoch() < here.Epoch
	}
	return c, false
}

// Revocation is what a cluster knows of the revocations of one of its users; see mirror.User.
type Revocation struct{ User, Own, Copied string }

// OnlyRevokedHere returns those of the source's users that this cluster has revoked without the source's knowledge. The source knows of a
// revocation that it has copied, and needs none that is older than its own last one. Revocations are identified by their times.
func OnlyRevokedHere(image metadata.Reader, there []Revocation) []string {
	ms := func(text string) int64 {
		n, _ := strconv.ParseInt(text, 10, 64) // It is 0 for none.
		return n
	}
	return lists.Pick(there, func(r Revocation) (string, bool) {
		here := metadata.LastRevocation(image, r.User)
		return r.User, here != r.Copied && ms(here) > ms(r.Own)
	})
}

// SharedTopics returns the topics that are shared with the tenants which a source serves, in order.
func SharedTopics(source []mirror.SourceTenant) (shared []report.SharedTopic) {
	readers := map[string][]string{}
	for _, t := range source {
		for _, topic := range t.Reads {
			if !t.State.IsElsewhere() {
				readers[topic] = append(readers[topic], t.Name)
			}
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(readers)) {
		shared = append(shared, report.SharedTopic{Topic: topic, Readers: readers[topic]})
	}
	return shared
}
