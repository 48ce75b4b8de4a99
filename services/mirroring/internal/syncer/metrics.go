package syncer

import (
	"cmp"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/telemetry"
)

// Collect adds the metrics of the links that this instance serves.
func (s *Syncer) Collect(to *telemetry.Scrape) {
	for name, w := range s.running() {
		w.status.collect(to, name, w.home.prefix)
	}
}

func (s *status) collect(to *telemetry.Scrape, link string, prefix tenant.Prefix) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tried {
		to.Gauge("chancery_mirroring_source_reachable", "1 while the link's source answers, and is the cluster that it was at first.",
			telemetry.OneIf(s.reachable), "link", link)
	}
	to.FloatGauge("chancery_mirroring_group_offsets_age_seconds",
		"Time since the group offsets that were last committed here were read at the source, or since the instance took the link.",
		time.Since(time.UnixMilli(cmp.Or(s.row.OffsetsMs, s.started.UnixMilli()))).Seconds(), "link", link)
	for name, offsets := range s.growth {
		to.Gauge("chancery_mirroring_source_grew_offsets", "Offsets that the source has written to a topic after its promotion.",
			offsets, "link", link, "topic", prefix.Add(name))
	}
	for kind, skipped := range s.skipped {
		to.Gauge("chancery_mirroring_skipped", "Topics, configs, groups, ACLs or quotas that the link selects but leaves out.",
			int64(len(skipped)), "link", link, "kind", kind)
	}
}
