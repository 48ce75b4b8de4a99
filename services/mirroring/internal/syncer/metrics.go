package syncer

import (
	"cmp"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// Collect adds the metrics of the links that this instance serves.
func (s *Syncer) Collect(to *telemetry.Scrape) {
	image := s.cluster.Metadata.Image()
	for name, w := range s.running() {
		link := image.Mirrors().Link(name)
		hasOffsets := link != nil && (len(link.Groups.Include) > 0 || link.CopiesTenants()) && len(plan.MirrorsOf(image, link).Running()) > 0
		w.status.collect(to, name, w.home.prefix, hasOffsets)
		if link != nil && link.CopiesTenants() {
			to.Gauge("chancery_mirroring_tenants_without_standby", "Tenants that the link selects, and that have no whole standby until the operator acts.",
				countWithoutStandby(image, link, w.status.currentRound(name, image.Mirrors())), "link", name)
		}
	}
}

// countWithoutStandby needs no lags, which only the instances that copy the partitions know, and which have an alert of their own.
func countWithoutStandby(image *metadata.Image, link *mirror.Link, round report.Round) int64 {
	var tenants []report.MirroredTenant
	for p, state := range plan.TenantsOf(image, link) {
		tenants = append(tenants, report.MirroredTenant{Name: image.Tenants().Get(p).Name, Prefix: p, Tenant: *state})
	}
	var mirrors []report.Mirror
	for name, m := range plan.MirrorsOf(image, link) {
		mirrors = append(mirrors, report.NewMirror(name, m.Local.ID.String(), len(m.Local.Partitions), m.Topic))
	}
	standbys := report.Standbys([]report.Round{round}, tenants, mirrors, time.Now())
	return int64(len(lists.Filter(standbys, func(s report.Standby) bool { return s.Problem != "" })))
}

func (s *status) collect(to *telemetry.Scrape, link string, prefix tenant.Prefix, hasOffsets bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tried {
		to.Gauge("chancery_mirroring_source_reachable", "1 while the link's source answers, and is the cluster that it was at first.",
			telemetry.OneIf(s.reachable), "link", link)
	}
	var age time.Duration
	if hasOffsets {
		age = time.Since(time.UnixMilli(cmp.Or(s.row.OffsetsMs, s.started.UnixMilli())))
	}
	to.FloatGauge("chancery_mirroring_group_offsets_age_seconds",
		"Time since the source had the oldest group offsets that are here, or since the instance took the link; 0 if none are to be replicated.",
		age.Seconds(), "link", link)
	for name, offsets := range s.growth {
		to.Gauge("chancery_mirroring_source_grew_offsets", "Offsets that the source has written to a topic after its promotion.",
			offsets, "link", link, "topic", prefix.Add(name))
	}
	for kind, skipped := range s.skipped {
		to.Gauge("chancery_mirroring_skipped", "Topics, configs, groups, ACLs or quotas that the link selects but leaves out.",
			int64(len(skipped)), "link", link, "kind", kind)
	}
}
