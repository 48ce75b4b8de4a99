package server

import (
	"errors"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file limits a tenant's connections in two ways. Its max.connections applies over all gateways, and is counted in the tenant's Tally.
// Its share of this gateway's capacity keeps it from taking the connections that other tenants need. Beyond both, a small reserve admits
// the chancery commands of the tenant's super user, who must be able to find out what has used up the connections.

const (
	// tenantRefusalDelay slows down clients that reconnect at once.
	tenantRefusalDelay = time.Second
	// reservedConnections is how many each gateway admits beyond a tenant's limits; see takeReserve.
	reservedConnections = 16
)

var errNoShare = errors.New("the tenant has its share of this gateway's connections; see max.connections and the limit on open files")

// joinTenant counts the connection towards its tenant's share of the gateway, and its max.connections. The console's
// connections are neither counted nor refused: the tenant's people must be able to see what their clients use, also at those limits.
// The console bounds each tenant's pages by itself.
func (c *conn) joinTenant() error {
	tally := c.s.deps.Quotas.Tally(c.info.Tenant)
	if tally == nil || c.info.Local {
		c.info.Tally = tally
		return nil
	}
	if limit := tally.Limit(tenant.Connections); limit > 0 && tally.Used(tenant.Connections) >= limit {
		c.s.discountClosed(c.info.Tenant)
	}
	err := c.s.takeShare(c.info.Tenant)
	if err == nil {
		err = tally.Acquire(c.waits, tenant.Connections)
		if err != nil {
			c.s.returnShare(c.info.Tenant)
		}
	}
	if err == nil {
		c.info.Tally = tally
		c.counted.Store(true)
		return nil
	}
	refuseAt := time.Now().Add(tenantRefusalDelay)
	if !c.takeReserve(refuseAt) {
		_ = lifecycle.Sleep(c.waits, time.Until(refuseAt)) // A drain only closes it sooner.
		return err
	}
	c.info.Tally = tally
	return nil
}

// takeReserve admits the commands of a tenant's super user beyond the limits. Applications often log in as that user too, and one that
// leaks connections would use up a reserve that was open to it. A client that only poses as the commands gains no more than the reserve.
func (c *conn) takeReserve(deadline time.Time) bool {
	s := c.s
	if !s.deps.Handlers.Image().Tenants().IsSuperUser(c.info.Principal, c.info.Groups) || !c.isOfCommands(deadline) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c.reserved = s.reserved.Held(c.info.Tenant) < reservedConnections
	if c.reserved {
		s.reserved.Add(c.info.Tenant, 1)
	}
	return c.reserved
}

// isOfCommands looks at the first request, unless the client has named its software before a SASL login.
func (c *conn) isOfCommands(deadline time.Time) bool {
	if c.info.SoftwareName != "" {
		return c.info.SoftwareName == report.CommandsSoftware
	}
	timeout := time.AfterFunc(time.Until(deadline), c.drain)
	defer timeout.Stop()
	return c.reader.peekSoftware() == report.CommandsSoftware
}

func (c *conn) leaveReserve() {
	if !c.reserved {
		return
	}
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.s.reserved.Add(c.info.Tenant, -1)
}

func (c *conn) leaveTenant() {
	if c.counted.Swap(false) {
		c.info.Tally.Add(tenant.Connections, -1)
		c.s.returnShare(c.info.Tenant)
	}
}

// discountClosed stops counting a tenant's connections that their clients have closed during a wait, in which nobody reads them.
// Their requests are left to lapse.go.
func (s *Server) discountClosed(owner tenant.Prefix) {
	for _, c := range s.connections() {
		if c.counted.Load() && c.info.Tenant == owner && c.clientGone() {
			c.leaveTenant()
		}
	}
}

func (s *Server) takeShare(owner tenant.Prefix) error {
	capacity := s.config.MaxConnections()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shares.Fits(owner, 1, capacity) {
		s.shares.Add(owner, 1)
		return nil
	}
	if _, ok := s.shareLog.Allow(s.deps.Now(), time.Minute, 1); ok {
		s.deps.Logger.Warn("refusing connections", "reason", errNoShare, "tenant_prefix", string(owner), "capacity", capacity)
	}
	return errNoShare
}

func (s *Server) returnShare(owner tenant.Prefix) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shares.Add(owner, -1)
}
