package listener

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/extensions/report"
)

// Ready returns an error until each OAUTHBEARER listener has its provider's keys.
func (s *Server) Ready() error {
	for _, name := range s.names() {
		if l := s.listeners[name]; l.oauth != nil {
			if err := l.oauth.Ready(); err != nil {
				return fmt.Errorf("listener %s: %w", name, err)
			}
		}
	}
	return nil
}

// Warning reports certificates and OAuth keys that cannot be renewed. The previous ones still serve. All gateways share the
// cause, so failing readiness would take them all out of a load balancer at once.
func (s *Server) Warning() error {
	var errs []error
	for _, name := range s.names() {
		l := s.listeners[name]
		if l.tls != nil {
			if err := l.tls.reloadErr(); err != nil {
				errs = append(errs, fmt.Errorf("listener %s keeps its previous certificates: %w", name, err))
			}
		}
		if l.oauth != nil {
			if err := l.oauth.Warning(); err != nil {
				errs = append(errs, fmt.Errorf("listener %s: %w", name, err))
			}
		}
	}
	return errors.Join(errs...)
}

// names are sorted, so that an unchanged problem has an unchanged text.
func (s *Server) names() []string { return slices.Sorted(maps.Keys(s.listeners)) }

// CollectCertificates reports when the certificates in use expire, and whether their renewal has failed.
func (s *Server) CollectCertificates(to *telemetry.Scrape) {
	for name, l := range s.listeners {
		if l.tls != nil {
			to.Gauge("chancery_listener_certificate_expiry_timestamp_seconds", "Unix time at which a listener's certificate expires.",
				l.tls.store.Load().Expiry().Unix(), "listener", name)
			to.Gauge("chancery_listener_certificate_reload_failed", "1 while a listener keeps its previous certificates because the new ones do not load.",
				telemetry.OneIf(l.tls.reloadErr() != nil), "listener", name)
		}
	}
}

// Setups describes how each listener is secured.
func (s *Server) Setups() (all []report.ListenerSetup) {
	for _, name := range s.names() {
		l := s.listeners[name]
		setup := report.ListenerSetup{Name: name, Authenticates: len(l.mechanisms) > 0, TakesProxyHeaders: len(l.proxies) > 0}
		if l.tls != nil {
			setup.Validity = l.tls.store.Load().Validity()
			setup.Authenticates = setup.Authenticates || l.tls.base.ClientAuth == tls.RequireAndVerifyClientCert
		}
		all = append(all, setup)
	}
	return all
}
