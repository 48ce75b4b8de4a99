package syncer

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// A tenant's promotion has three steps. The tenantFollower fences it at the source, and lets its copy follow once more. A round then
// finds all its topics, of which no more can come. At last they are watched like any promotion's, and sealed together.

// tenantPromotion is a promotion whose topics a round has listed since its fence.
type tenantPromotion struct {
	*plan.TenantPromotion
	epoch int32
	// gap says which of the source's topics is not here.
	gap string
}

// noteTopicsListed is called when a round has listed and created the topics. states are the tenants' states from before that listing. A tenant
// that was fenced by then can get no further topics, so its promotion may go on if all of the listed ones are mirrored.
func (pr *promoter) noteTopicsListed(states plan.Tenants, selected []report.SourceTopic) {
	byTenant := lists.Group(selected, func(t report.SourceTopic) tenant.Prefix { return pr.link.TenantOf(t.Topic) })
	earlier := pr.tenantPromotions
	pr.tenantPromotions = map[tenant.Prefix]*tenantPromotion{}
	for _, p := range states.Released() {
		state := states[p]
		if !state.SourceFenced {
			continue
		}
		now := &tenantPromotion{TenantPromotion: plan.NewTenantPromotion(pr.quiet), epoch: state.Epoch}
		if old := earlier[p]; old != nil && old.epoch == state.Epoch {
			now.TenantPromotion = old.TenantPromotion
		}
		if t, found := lists.Find(byTenant[p], func(t report.SourceTopic) bool { return t.Skipped != "" }); found {
			now.gap = "the topic " + t.Topic + " to be mirrored: " + t.Skipped
		} else if listed := len(byTenant[p]); listed < state.SourceTopics {
			now.gap = fmt.Sprintf("all its topics to be listed: the source has %d, and shows the link %d", state.SourceTopics, listed)
		}
		pr.tenantPromotions[p] = now
	}
}

// readyTenants returns the promotions that can be observed, and what the others wait for.
func (pr *promoter) readyTenants() (map[tenant.Prefix]*tenantPromotion, map[tenant.Prefix]string) {
	ready := map[tenant.Prefix]*tenantPromotion{}
	waitsFor := map[tenant.Prefix]string{}
	for _, p := range pr.tenants.Released() {
		switch promotion := pr.tenantPromotions[p]; {
		case !pr.tenants[p].SourceFenced:
		case promotion == nil || promotion.epoch != pr.tenants[p].Epoch:
			waitsFor[p] = "the source to list its topics"
		case promotion.gap != "":
			waitsFor[p] = promotion.gap
		default:
			ready[p] = promotion
		}
	}
	return ready, waitsFor
}

// sealTenants seals those of the tenants that are ready, and notes what the others wait for.
func (pr *promoter) sealTenants(ctx context.Context, ready map[tenant.Prefix]*tenantPromotion, seen *observations, waitsFor map[tenant.Prefix]string) {
	topics := pr.mirrors.Running().ByTenant(pr.link)
	final := plan.GroupOffsets{}
	owners := map[plan.Group][]tenant.Prefix{}
	for p, promotion := range ready {
		var offsets plan.GroupOffsets
		offsets, waitsFor[p] = promotion.Observe(topics[p], seen.of(p), plan.SharedReading{Offsets: seen.shared[p], Limits: seen.limits})
		for g, positions := range offsets {
			final.Note(g, positions)
			owners[g] = append(owners[g], p)
		}
	}
	for g, err := range pr.offsets.commit(ctx, final) {
		if errors.Is(err, errMembers) {
			continue
		}
		for _, p := range owners[g] {
			waitsFor[p] = "the final offsets of the group " + g.Name + " to be committed here: " + err.Error()
		}
	}
	var changes []mirror.Change
	for p, promotion := range ready {
		if waitsFor[p] != "" {
			continue
		}
		c := mirror.Change{Action: mirror.Seal, Tenant: p, Epoch: promotion.epoch, Topics: map[string]mirror.Change{}}
		for name, m := range topics[p] {
			c.Topics[name] = m.Seal(seen.Topics[name])
		}
		changes = append(changes, c)
	}
	refusals, err := pr.home.change(ctx, changes)
	for i, c := range changes {
		if err != nil {
			waitsFor[c.Tenant] = "the controller: " + err.Error()
		} else if refusals[i] != nil {
			waitsFor[c.Tenant] = "the controller: " + refusals[i].Error()
		}
	}
}

// observations is one look at all promotions. The parts about groups are apart for each tenant, so that none waits for another's.
type observations struct {
	plan.Observation
	// The maps are by the tenant with which the offsets change clusters.
	offsets, shared map[tenant.Prefix]plan.GroupOffsets
	unstable        map[tenant.Prefix]map[string]string
	problems        map[tenant.Prefix]string
	limits          map[kafka.TopicPartition]int64
}

// of returns the observation of a tenant, or for no prefix of the link's other topics.
func (all *observations) of(p tenant.Prefix) *plan.Observation {
	o := all.Observation
	o.Offsets = all.offsets[p]
	o.Unstable = all.unstable[p]
	if o.GroupsProblem == "" {
		o.GroupsProblem = all.problems[p]
	}
	return &o
}

// addGroups divides a view. The offsets of the operator's groups go with their topics, and those of a tenant's with the tenant.
func (all *observations) addGroups(view *linkView, v *groupView) {
	ownerOf := func(g plan.Group, p kafka.TopicPartition) tenant.Prefix {
		if own := view.link.TenantOf(g.Name); own != "" {
			return own
		}
		return view.link.TenantOf(p.Topic)
	}
	all.offsets = map[tenant.Prefix]plan.GroupOffsets{}
	all.shared = map[tenant.Prefix]plan.GroupOffsets{}
	isShared := view.sharedTest()
	for g, positions := range v.offsets {
		for p, c := range positions {
			owner := ownerOf(g, p)
			into := all.offsets
			if owner != view.link.TenantOf(p.Topic) {
				into = all.shared
				if !isShared(g, p) {
					continue
				}
			}
			if into[owner] == nil {
				into[owner] = plan.GroupOffsets{}
			}
			into[owner].Set(g, p, c)
		}
	}
	all.unstable = map[tenant.Prefix]map[string]string{}
	for g, partitions := range v.unstable {
		for _, p := range partitions {
			owner := ownerOf(g, p)
			if all.unstable[owner] == nil {
				all.unstable[owner] = map[string]string{}
			}
			all.unstable[owner][p.Topic] = max(all.unstable[owner][p.Topic], g.Name)
		}
	}
	all.problems = map[tenant.Prefix]string{}
	for g, err := range v.failures {
		owner := view.link.TenantOf(g.Name)
		all.problems[owner] = max(all.problems[owner], fmt.Sprintf("group %s: %v", g.Name, err))
	}
	if problem := all.problems[""]; all.GroupsProblem == "" { // The operator's groups may read any topic.
		all.GroupsProblem = problem
	}
}

// sharedOffsets returns those of all tenants.
func (all *observations) sharedOffsets() plan.GroupOffsets {
	sum := plan.GroupOffsets{}
	for _, offsets := range all.shared {
		maps.Copy(sum, offsets)
	}
	return sum
}
