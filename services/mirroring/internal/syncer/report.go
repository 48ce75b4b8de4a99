package syncer

import (
	"cmp"
	"context"
	"maps"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// Provide adds the reports about links.
func (s *Syncer) Provide(sources *reportrpc.Sources) {
	reportrpc.Provide(sources, report.Links, s.links)
	reportrpc.Provide(sources, report.LinkRounds, s.rounds)
	reportrpc.Provide(sources, report.MirroredTenants, s.promotedTenants)
	reportrpc.Provide(sources, report.LinkCheck, s.check)
}

func (s *Syncer) running() map[string]*worker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.workers)
}

// links has a row for each link that this instance serves.
func (s *Syncer) links(_ context.Context, q report.LinkQuery) (result report.Result[report.MirrorLink]) {
	workers := s.running()
	image := s.cluster.Metadata.Image()
	for _, link := range image.Mirrors().Links() {
		if w := workers[link.Name]; w != nil && (q.Link == "" || q.Link == link.Name) {
			row := w.status.report(plan.MirrorsOf(image, link))
			row.Link = *link
			row.Instance = s.cluster.ID
			result.Rows = append(result.Rows, row)
		}
	}
	return result
}

// rounds returns what each link's last round has selected, and makes the next round begin early. A command that must not miss a topic asks until
// it gets a round that is younger than itself. The rows have ages and not times, so that needs no common clock.
func (s *Syncer) rounds(_ context.Context, q report.MirrorsQuery) (result report.Result[report.Round]) {
	for name, w := range s.running() {
		if cmp.Or(q.Link, name) == name && q.Tenant.Owns(string(w.home.prefix)) {
			result.Rows = append(result.Rows, w.status.currentRound(name, s.cluster.Metadata.Image().Mirrors()))
			w.hurry.Store(true)
			w.wake.send()
		}
	}
	return result
}

// promotedTenants has a row for each tenant that a link of this instance promotes, or whose trial begins or ends.
func (s *Syncer) promotedTenants(context.Context, report.MirroredTenantsQuery) (result report.Result[report.MirroredTenant]) {
	workers := s.running()
	for p, state := range s.cluster.Metadata.Image().Mirrors().Tenants() {
		if w := workers[state.Link]; w != nil && state.IsChanging() {
			result.Rows = append(result.Rows, report.MirroredTenant{Prefix: p, WaitsFor: w.status.tenantWaitsFor(p, state)})
		}
	}
	return result
}
