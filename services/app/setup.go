package app

import (
	"os"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// setup describes this process as it runs now, since certificates are renewed without a restart.
func (p *parts) setup() *report.Setup {
	s := &report.Setup{Version: p.version, Zone: configdef.BrokerRack.Of(p.node)}
	s.Machine, _ = os.Hostname() // Without one, the id must do.
	if !p.identity.Required() {
		s.PlaintextAddress = p.grpcAddress
	}
	if p.identity != nil {
		s.CertificateExpiry = p.identity.Expiry()
	}
	if p.gateway != nil {
		s.Listeners = p.listenerSetups()
	}
	return s
}

func (p *parts) listenerSetups() []report.ListenerSetup {
	listeners := p.gateway.ListenerSetups()
	for i, l := range listeners {
		bound := p.listenerAddress(configdef.Listeners, l.Name)
		advertised := p.listenerAddress(configdef.AdvertisedListeners, l.Name)
		listeners[i].IsOwn = slices.Contains([]string{"", bound}, advertised)
		listeners[i].IsLocal = isLoopback(bound)
	}
	return listeners
}

// listenerAddress returns what a list of listeners has for a name; empty if nothing.
func (p *parts) listenerAddress(key configdef.BrokerKey[[]string], listener string) string {
	for _, entry := range key.Of(p.node) {
		name, address, _ := strings.Cut(entry, "://")
		if strings.EqualFold(name, listener) {
			return address
		}
	}
	return ""
}
