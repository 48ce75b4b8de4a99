package storaged

import (
	"errors"

	"chancery.example/chancery.git/services/lib/telemetry"
)

// DiskTrouble describes the log directories that hang; nil if there are none.
func (s *Server) DiskTrouble() error { return errors.Join(s.replicas.Hung()) }

func (s *Server) collectDisks(to *telemetry.Scrape) {
	for _, d := range s.dirs.Online() {
		state, dir := d.Watch().State(), d.Path()
		to.Gauge("chancery_storage_log_dir_hung", "1 while an operation on a log directory is beyond log.dir.io.timeout.ms.",
			telemetry.OneIf(state.Hung), "log_directory", dir)
		to.Gauge("chancery_storage_log_dir_probation_seconds", "Time that a log directory which has hung must still answer before its replicas return.",
			int64(state.Probation.Seconds()), "log_directory", dir)
	}
}
