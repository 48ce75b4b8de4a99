package syncer

import (
	"chancery.example/chancery.git/services/lib/telemetry"
)

// Collect adds the metrics of the links that this instance serves.
func (s *Syncer) Collect(to *telemetry.Scrape) {
	for name, w := range s.running() {
		w.status.collect(to, name)
	}
}

func (s *status) collect(to *telemetry.Scrape, link string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tried {
		to.Gauge("chancery_mirroring_source_reachable", "1 while the link's source answers, and is the cluster that it was at first.",
			telemetry.OneIf(s.reachable), "link", link)
	}
	for kind, skipped := range s.skipped {
		to.Gauge("chancery_mirroring_skipped", "Topics, configs, groups, ACLs or quotas that the link selects but leaves out.",
			int64(len(skipped)), "link", link, "kind", kind)
	}
}
