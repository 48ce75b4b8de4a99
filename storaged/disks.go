package storaged

import (
	"errors"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/storaged/internal/scrub"
)

// DiskTrouble describes the log directories that hang or hold damaged records; nil if there are none.
func (s *Server) DiskTrouble() error { return errors.Join(s.replicas.Hung(), s.replicas.Damaged()) }

func (s *Server) collectDisks(to *telemetry.Scrape) {
	for _, d := range s.dirs.Online() {
		state := d.Watch().State()
		dir := d.Path()
		to.Gauge("chancery_storage_log_dir_hung", "1 while an operation on a log directory is beyond log.dir.io.timeout.ms.",
			telemetry.OneIf(state.Hung), "log_directory", dir)
		to.Gauge("chancery_storage_log_dir_probation_seconds", "Time that a log directory which has hung must still answer before its replicas return.",
			int64(state.Probation.Seconds()), "log_directory", dir)
		to.FloatGauge("chancery_storage_log_dir_busy_ratio", "Share of the last 20 s in which a log directory had an operation in progress.",
			d.Watch().BusyRatio(), "log_directory", dir)
		to.Gauge("chancery_storage_log_dir_writeback_pending_bytes", "Records that write-back has yet to hand to the disk. It grows while that falls behind.",
			s.replicas.WriteBackBytes(d), "log_directory", dir)
		collectScrubber(to, s.replicas.Scrubber(d), dir)
	}
}

func collectScrubber(to *telemetry.Scrape, s *scrub.Scrubber, dir string) {
	ranges := map[string]int64{"repairing": 0, "no_copy": 0}
	for _, f := range s.Findings() {
		if f.NoCopy {
			ranges["no_copy"]++
		} else {
			ranges["repairing"]++
		}
	}
	for state, count := range ranges {
		to.Gauge("chancery_storage_damaged_ranges", "Ranges of offsets that cannot be read, by whether a repair has found no copy of them.",
			count, "log_directory", dir, "state", state)
	}
	m := &s.Metrics
	to.Counter("chancery_storage_scrubbed_bytes_total", "Bytes that the scrubber has checked.", m.CheckedBytes.Load(), "log_directory", dir)
	for damage, count := range map[string]int64{"records": m.RepairedSegments.Load(), "index": m.RebuiltIndexes.Load()} {
		to.Counter("chancery_storage_repaired_segments_total", "Segments that were rewritten, by what was damaged.",
			count, "log_directory", dir, "damage", damage)
	}
	to.Counter("chancery_storage_lost_offsets_total", "Damaged offsets that were discarded under log.accepted.losses.",
		m.LostOffsets.Load(), "log_directory", dir)
}
