package controllerd

import (
	"strconv"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// collectMembers reports what alerts need to notice a missing process. Only the active controller's view is current.
func (s *Server) collectMembers(to *telemetry.Scrape, image *metadata.Image) {
	if !s.Active() {
		return
	}
	needed := map[string]metadata.ServiceKind{"gateway": metadata.Gateway, "coordinatord": metadata.Coordinator}
	if len(image.Mirrors().Links()) > 0 {
		needed["mirroring"] = metadata.Mirroring
	}
	for role, kind := range needed {
		var live int64
		for _, instance := range image.Services(kind) {
			live += telemetry.OneIf(!instance.Fenced && !instance.Stopping())
		}
		to.Gauge("chancery_controller_registered_instance_count",
			"Gateways, coordinators and, while there are links, mirroring instances that are not fenced, on the active controller.",
			live, "role", role)
	}
	silences := s.voterSilences()
	for id, silence := range silences {
		to.Gauge("chancery_controller_voter_silence_seconds", "Time since a voter last reported, on the active controller.",
			int64(silence.Seconds()), "voter", strconv.Itoa(int(id)))
	}
	if len(silences) > 0 {
		to.Gauge("chancery_controller_voter_count", "Voters of the quorum, on the active controller.", int64(len(silences)))
	}
}
