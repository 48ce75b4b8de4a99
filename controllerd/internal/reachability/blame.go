package reachability

import (
	"cmp"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// avoidFirst orders the kinds by what it costs to do without a member. Clients do not notice a shard's move. A gateway's clients
// must reconnect. Leaderships come last, because not every partition has another replica.
var avoidFirst = []metadata.ServiceKind{metadata.Mirroring, metadata.Tiering, metadata.Coordinator, metadata.Gateway, metadata.Storage}

// blame chooses the members to avoid, so that no broken path joins two that have work. It repeatedly takes the member that is cut
// off from the most others. A member is taken only if another of its kind is better off, so nobody is taken for a trouble that
// all share, and never the last of a kind. Paths between storage nodes matter only to single partitions, and the standbys make up for
// one to the active controller, so both are left out.
func (m Members) blame(paths map[metadata.Path]metadata.PathState, before map[metadata.Member]bool) map[metadata.Member]bool {
	cutFrom := map[metadata.Member]map[metadata.Member]bool{}
	needs := needs{m.Image, map[nodepool.Name]map[int32]bool{}}
	for path := range paths {
		if path.Caller.Kind == metadata.Storage && path.Callee.Kind == metadata.Storage || path.Callee.Kind == metadata.Voter || !needs.isNeeded(path) {
			continue
		}
		for _, ends := range [][2]metadata.Member{{path.Caller, path.Callee}, {path.Callee, path.Caller}} {
			if cutFrom[ends[0]] == nil {
				cutFrom[ends[0]] = map[metadata.Member]bool{}
			}
			cutFrom[ends[0]][ends[1]] = true
		}
	}
	avoided := map[metadata.Member]bool{}
	ofKind := map[metadata.ServiceKind]int{}
	sooner := func(a, b metadata.Member) int {
		return cmp.Or(
			len(cutFrom[b])-len(cutFrom[a]),
			ofKind[a.Kind]-ofKind[b.Kind], // When two zones lose each other, this takes one zone, and not the gateways of both.
			slices.Index(avoidFirst, a.Kind)-slices.Index(avoidFirst, b.Kind),
			oneIf(before[b])-oneIf(before[a]),
			a.Compare(b))
	}
	for {
		candidates := slices.SortedFunc(maps.Keys(cutFrom), sooner)
		i := slices.IndexFunc(candidates, func(c metadata.Member) bool {
			return m.hasStandIn(c, func(other metadata.Member) bool {
				// Two coordinators that miss only each other are equally well off, and either can do without the other.
				better := len(cutFrom[other]) < len(cutFrom[c]) || len(cutFrom[other]) == 1 && cutFrom[other][c]
				return better && !avoided[other] && m.IsRunning(other)
			})
		})
		if i < 0 {
			return avoided
		}
		taken := candidates[i]
		avoided[taken] = true
		ofKind[taken.Kind]++
		for other := range cutFrom[taken] {
			delete(cutFrom[other], taken)
			if len(cutFrom[other]) == 0 {
				delete(cutFrom, other)
			}
		}
		delete(cutFrom, taken)
	}
}

func oneIf(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// hasStandIn reports whether other members that pass a test could do a member's work.
func (m Members) hasStandIn(member metadata.Member, fit func(metadata.Member) bool) bool {
	fitService := func(s *metadata.Service) bool { return fit(metadata.Member{Kind: s.Kind, ID: s.ID}) }
	if member.Kind == metadata.Storage {
		ofPool := metadata.NodesIn(m.Image, m.Image.Broker(member.ID).Pool)
		return slices.ContainsFunc(ofPool, func(b *metadata.Broker) bool { return fit(metadata.StorageNode(b.ID)) })
	}
	if member.Kind == metadata.Gateway && !metadata.HasStandIn(m.Image, m.Image.Service(member.Kind, member.ID), fitService) {
		return false
	}
	return slices.ContainsFunc(m.Image.Services(member.Kind), fitService)
}
