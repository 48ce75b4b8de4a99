package copier

import (
	"context"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// topicFigures are the sums over the partitions of a topic that this instance owns.
type topicFigures struct {
	link, topic                         string
	bytes, restamped, converted, errors int64
	lagRecords, lagMs, catchUpMs        int64
	skipped, failing                    int64
	stopped                             map[mirror.Reason]int64
}

func (l *link) figures() (all []topicFigures) {
	for _, t := range l.topics {
		f := topicFigures{
			link: l.settings.Name, topic: t.here.Name, bytes: t.bytes, restamped: t.restamped, converted: t.converted, errors: t.errors,
			skipped: t.skipped, stopped: map[mirror.Reason]int64{},
		}
		for _, c := range l.copies(t) {
			f.lagRecords += max(c.LagRecords(), 0)
			f.lagMs = max(f.lagMs, c.LagMs)
			if f.catchUpMs >= 0 {
				f.catchUpMs = max(f.catchUpMs, c.CatchUpMs)
			}
			if c.CatchUpMs < 0 {
				f.catchUpMs = -1000
			}
			if c.Stop != nil {
				f.stopped[c.Stop.Reason]++
			}
			f.failing += telemetry.OneIf(c.Error != "")
		}
		all = append(all, f)
	}
	return all
}

// Collect adds the copier's metrics.
func (c *Copier) Collect(to *telemetry.Scrape) {
	ctx, cancel := context.WithTimeout(context.Background(), reportrpc.Timeout)
	defer cancel()
	all, _ := inspect(ctx, c, (*link).figures) // A link that does not answer is left out.
	for _, f := range all {
		to.Counter("chancery_mirroring_bytes_total", "Bytes copied from the source.", f.bytes, "link", f.link, "topic", f.topic)
		to.Counter("chancery_mirroring_restamped_batches_total", "Batches whose missing or falling leader epoch was replaced.", f.restamped, "link", f.link, "topic", f.topic)
		to.Counter("chancery_mirroring_converted_batches_total", "Batches converted from the message formats 0 and 1.", f.converted, "link", f.link, "topic", f.topic)
		to.Counter("chancery_mirroring_skipped_offsets_total", "Offsets that the source has deleted before they were copied.",
			f.skipped, "link", f.link, "topic", f.topic)
		to.Counter("chancery_mirroring_errors_total", "Failures after which a partition was tried again.", f.errors, "link", f.link, "topic", f.topic)
		to.Gauge("chancery_mirroring_failing_partitions", "Partitions of this instance whose last attempt failed.", f.failing, "link", f.link, "topic", f.topic)
		to.Gauge("chancery_mirroring_lag_records", "Offsets that this instance's partitions have not copied yet.", f.lagRecords, "link", f.link, "topic", f.topic)
		to.FloatGauge("chancery_mirroring_lag_seconds", "Age of the newest moment up to which this instance's partitions are known to be copied.",
			float64(f.lagMs)/1000, "link", f.link, "topic", f.topic)
		to.FloatGauge("chancery_mirroring_catch_up_seconds", "Estimated time until this instance's partitions have no lag; -1 while it does not shrink.",
			float64(f.catchUpMs)/1000, "link", f.link, "topic", f.topic)
		for reason, n := range f.stopped {
			to.Gauge("chancery_mirroring_stopped_partitions", "Partitions of this instance that wait for a resync.", n, "link", f.link, "topic", f.topic, "reason", string(reason))
		}
	}
}
