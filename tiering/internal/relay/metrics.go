package relay

import (
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/extensions/report"
)

type metrics struct {
	puts, gets, lists  atomic.Int64
	putBytes, gotBytes atomic.Int64
	failedObjects      atomic.Int64
}

// State says what is wrong with the relay.
func (r *Relay) State() report.Relay {
	text := func(err error) string {
		if err == nil {
			return ""
		}
		return err.Error()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	out := report.Relay{Instance: r.config.ID, Zone: r.config.Zone, KeptVersions: text(r.versionErr)}
	// Every instance with a zone lists, also where no topic uses the relay. A listing that fails there is the store's trouble.
	if r.usedAt.Load() != nil || r.hasListedObjects.Load() {
		out.Undeleted = text(r.sweepErr)
	}
	if r.admission.suspended(time.Now()) {
		out.Suspended = text(r.sendErr)
	}
	return out
}

// Collect reports the relay's metrics.
func (r *Relay) Collect(to *telemetry.Scrape) {
	r.mu.Lock()
	suspended := r.admission.suspended(time.Now())
	usedBytes := r.cache.usedBytes
	r.mu.Unlock()
	to.Gauge("chancery_tiering_relay_suspended", "1 while records cross zones directly because relay objects could not be stored or loaded.", telemetry.OneIf(suspended))
	to.Gauge("chancery_tiering_relay_memory_bytes", "Memory of the relay objects that are being collected, stored or loaded, or are kept for replicas.", usedBytes)
	to.Counter("chancery_tiering_relay_failed_objects_total", "Relay objects that did not reach all their zones in time.", r.metrics.failedObjects.Load())
	for op, n := range map[string]*atomic.Int64{"put": &r.metrics.puts, "get": &r.metrics.gets, "list": &r.metrics.lists} {
		to.Counter("chancery_tiering_relay_requests_total", "The relay's requests to the object store: put, get or list.", n.Load(), "op", op)
	}
	for op, n := range map[string]*atomic.Int64{"put": &r.metrics.putBytes, "get": &r.metrics.gotBytes} {
		to.Counter("chancery_tiering_relay_bytes_total", "Bytes of the relay objects that were stored (put) or loaded (get).", n.Load(), "op", op)
	}
}
