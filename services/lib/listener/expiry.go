package listener

import "chancery.example/chancery.git/services/lib/telemetry"

// CollectCertificates reports when the certificates in use expire.
func (s *Server) CollectCertificates(to *telemetry.Scrape) {
	for name, l := range s.listeners {
		if l.tls != nil {
			to.Gauge("chancery_listener_certificate_expiry_timestamp_seconds", "Unix time at which a listener's certificate expires.",
				l.tls.store.Load().Certificate().Leaf.NotAfter.Unix(), "listener", name)
		}
	}
}
