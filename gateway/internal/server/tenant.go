package server

import (
	"errors"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/lifecycle"
)

// tenantRefusalDelay slows down clients that reconnect at once.
const tenantRefusalDelay = time.Second

var errNoShare = errors.New("the tenant has its share of this gateway's connections; see max.connections and the limit on open files")

// joinTenant counts the connection towards its tenant's share of the gateway, and its max.connections.
func (c *conn) joinTenant() error {
	tally := c.s.deps.Quotas.Tally(c.info.Tenant)
	if tally == nil {
		return nil
	}
	if limit := tally.Limit(tenant.Connections); limit > 0 && tally.Used(tenant.Connections) >= limit {
		c.s.discountClosed(c.info.Tenant)
	}
	err := c.s.takeShare(c.info.Tenant)
	if err == nil {
		if err = tally.Acquire(c.waits, tenant.Connections); err != nil {
			c.s.returnShare(c.info.Tenant)
		}
	}
	if err != nil {
		_ = lifecycle.Sleep(c.waits, tenantRefusalDelay) // A drain only closes it sooner.
		return err
	}
	c.info.Tally = tally
	c.counted.Store(true)
	return nil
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
