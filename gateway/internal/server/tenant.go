package server

import (
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/lifecycle"
)

// tenantRefusalDelay slows down clients that reconnect at once.
const tenantRefusalDelay = time.Second

// joinTenant counts the connection towards its tenant's max.connections.
func (c *conn) joinTenant() error {
	tally := c.s.deps.Quotas.Tally(c.info.Tenant)
	if tally == nil {
		return nil
	}
	if err := tally.Acquire(c.waits, tenant.Connections); err != nil {
		_ = lifecycle.Sleep(c.waits, tenantRefusalDelay) // A drain only closes it sooner.
		return err
	}
	c.info.Tally = tally
	return nil
}

func (c *conn) leaveTenant() {
	if c.info.Tally != nil {
		c.info.Tally.Add(tenant.Connections, -1)
	}
}
