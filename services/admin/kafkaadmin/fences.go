package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Fencing says how a promotion could stop the writers at a mirror's source. It is empty for a Chancery that lets the link do so.
type Fencing struct {
	// ByACL is set if an ACL can be added. Obstacle says why none can, or why that is not known.
	ByACL    bool
	Obstacle string
	// Refusal says why the promotion could never end.
	Refusal error
}

// errNoCheck is what is known of a link that the user may not see.
var errNoCheck = errors.New("this user may not check the link")

// Fencings has the mirrors' links ask their sources, and returns the results by the mirrors' names. The topics of whole tenants
// are fenced with their tenant, and get none.
func (a *Admin) Fencings(ctx context.Context, mirrors []Mirror) map[string]Fencing {
	fencings := map[string]Fencing{}
	byLink := lists.Group(lists.Filter(mirrors, func(m Mirror) bool { return !m.WithTenant }), func(m Mirror) string { return m.Link })
	if len(byLink) == 0 {
		return fencings
	}
	links, _, _ := a.Links(ctx) // Tenants may not see links.
	for name, own := range byLink {
		link, isVisible := lists.Find(links, func(l report.MirrorLink) bool { return l.Name == name })
		if link.SourceIsChancery && !slices.ContainsFunc(own, func(m Mirror) bool { return m.RefusesClients() }) {
			continue // The source was asked when the promotion began, and clients wait now.
		}
		var round report.Round
		err := errNoCheck
		if isVisible {
			round, err = a.checkTopicsOf(ctx, link)
		}
		lacks := lists.Index(round.Skipped, func(k report.Skipped) (string, string) { return k.Name, k.Reason })
		checked := lists.Index(round.Topics, func(t report.SourceTopic) (string, bool) { return t.Topic, t.Skipped == "" })
		for _, m := range own {
			needsACL := m.NeedsACL || isVisible && link.ContactMs > 0 && !link.SourceIsChancery
			source := tenant.PrefixOf(m.Name).Cut(m.Name)
			var f Fencing
			switch reason := lacks[report.PromotionOf(source)]; {
			case reason != "":
				f.Refusal = fmt.Errorf("topic %q cannot be promoted, because %s, or use 'chancery mirrors failover'", m.Name, reason)
			case !needsACL:
			case err != nil:
				f.Obstacle = err.Error()
			case !checked[source]:
				f.Obstacle = "the link no longer selects the topic, and so has not checked it"
			default:
				ofTopic := lacks[report.FencingOf(source)]
				f.Obstacle = cmp.Or(lacks[report.Fencing], ofTopic, lacks[report.CheckingAPIs])
				if f.Obstacle == "" && !round.ChecksAlter {
					f.Obstacle = "a cluster of release 1.1 cannot tell whether the link has Alter on the cluster there; if it has, add --fence"
				}
				f.ByACL = f.Obstacle == ""
			}
			fencings[m.Name] = f
		}
	}
	return fencings
}

// checkTopicsOf is CheckLink without what a fence does not depend on, since clients may be waiting.
func (a *Admin) checkTopicsOf(ctx context.Context, link report.MirrorLink) (report.Round, error) {
	if link.Instance < 0 {
		return report.Round{}, errors.New("no mirroring instance serves the link")
	}
	link.Groups = mirror.Selection{}
	link.ACLs = mirror.Selection{}
	link.Quotas = mirror.Selection{}
	return a.CheckLink(ctx, link.Link)
}
