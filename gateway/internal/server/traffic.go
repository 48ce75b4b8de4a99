package server

import (
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/traffic"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// Traffic returns the meters of the connections.
func (s *Server) Traffic() *traffic.Registry { return s.traffic }

// metered is a connection's entry in the reports about clients.
type metered struct {
	traffic.Meter
	identity atomic.Pointer[report.Identity]
	// clientID and software are what identity was built from; the reading goroutine owns them.
	clientID *string
	software string
}

func (c *conn) openMeter() {
	c.publishIdentity()
	opened := c.s.deps.Now()
	address := c.client.Address.String()
	// Behind a PROXY header the socket's port is the balancer's.
	if peer, err := netip.ParseAddrPort(c.client.Socket.RemoteAddr().String()); err == nil && peer.Addr().Unmap() == c.client.Address {
		address = peer.String()
	}
	c.s.traffic.Open(&c.meter.Meter, func() report.Connection {
		return report.Connection{
			Identity: *c.meter.identity.Load(), Address: address, Listener: c.client.Listener, Opened: opened.UTC(),
			IdleSeconds: max(0, c.idleFor(c.s.since()).Seconds()), Throttled: c.muted.Load(),
		}
	})
}

func (c *conn) refreshIdentity() {
	if c.meter.clientID != c.clientID || c.meter.software != c.info.SoftwareName {
		c.publishIdentity()
	}
}

func (c *conn) publishIdentity() {
	c.meter.clientID = c.clientID
	c.meter.software = c.info.SoftwareName
	who := &report.Identity{
		Principal: c.info.Principal, Host: strings.TrimPrefix(c.info.Host, "/"),
		SoftwareName: clientquota.Shorten(c.info.SoftwareName), SoftwareVersion: clientquota.Shorten(c.info.SoftwareVersion),
	}
	if c.clientID != nil {
		who.ClientID = strings.ToValidUTF8(clientquota.Shorten(*c.clientID), "\uFFFD")
	}
	c.meter.identity.Store(who)
}

// latency leaves out the time that a long poll has asked to wait.
func (x *exchange) latency(written time.Time) time.Duration {
	if x.api.EndsOnDrain {
		return max(0, written.Sub(x.begun)-x.req.Waited)
	}
	return written.Sub(x.req.Arrived)
}
