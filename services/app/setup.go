package app

import (
	"cmp"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

const lookupTimeout = time.Second

// setup describes this process as it runs now, since certificates are renewed without a restart.
func (p *parts) setup() *report.Setup {
	s := &report.Setup{Version: p.version, Zone: configdef.BrokerRack.Of(p.node), FromInit: config.IsFromInit(p.settings.File)}
	s.Machine, _ = os.Hostname() // Without one, the id must do.
	if !p.identity.Required() {
		s.PlaintextAddress = p.grpcAddress
	}
	if p.identity != nil {
		s.Validity = p.identity.Validity()
	}
	if p.gateway != nil {
		s.Listeners = p.listenerSetups()
	}
	if p.admin != nil {
		s.AdminAddress = p.adminAddress()
	}
	return s
}

// adminAddress returns where others reach the admin port, which usually listens on all interfaces.
func (p *parts) adminAddress() string {
	bound, port, _ := net.SplitHostPort(p.admin.Address())
	if !net.ParseIP(bound).IsUnspecified() {
		return p.admin.Address()
	}
	if host, _, err := net.SplitHostPort(p.grpcAddress); err == nil && !strings.HasPrefix(p.grpcAddress, "unix:") {
		return net.JoinHostPort(host, port)
	}
	return net.JoinHostPort(p.hostTowardControllers(), port)
}

// hostTowardControllers is for a process that advertises no address of its own.
func (p *parts) hostTowardControllers() string {
	for _, controller := range configdef.ControllerQuorumBootstrapServers.Of(p.node) {
		if p.routedHost != "" {
			break
		}
		route, err := net.DialTimeout("udp", controller, lookupTimeout) // It only chooses a route, and sends nothing.
		if err == nil {
			p.routedHost, _, _ = net.SplitHostPort(route.LocalAddr().String())
			_ = route.Close()
		}
	}
	name, _ := os.Hostname() // Without one, callers try their own host.
	return cmp.Or(p.routedHost, name)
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
