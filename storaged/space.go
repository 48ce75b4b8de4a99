package storaged

import (
	"chancery.example/chancery.git/services/base/telemetry"
)

// Full describes the log directories that are short of space; nil if there are none.
func (s *Server) Full() error { return s.replicas.Full() }

func (s *Server) collectSpace(to *telemetry.Scrape) {
	for _, d := range s.dirs.Online() {
		u := d.Volume().Usage()
		dir := d.Path()
		to.Gauge("chancery_storage_log_dir_free_bytes", "Free space on a log directory's volume.", u.Free, "log_directory", dir)
		to.Gauge("chancery_storage_log_dir_total_bytes", "Size of a log directory's volume.", u.Total, "log_directory", dir)
		to.Gauge("chancery_storage_log_dir_min_free_bytes", "Free space below which produce is refused.", u.Floor, "log_directory", dir)
		if u.Inodes > 0 {
			to.Gauge("chancery_storage_log_dir_free_inodes", "Free inodes on a log directory's volume, if it has a limit.", u.FreeInodes, "log_directory", dir)
		}
		to.Gauge("chancery_storage_log_dir_full", "1 while a log directory refuses produce or new replicas for lack of space or inodes.",
			telemetry.OneIf(s.replicas.IsFull(d)), "log_directory", dir)
	}
}
