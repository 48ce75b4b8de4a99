package server

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

// A gateway tells any tenant where its pool is. If a tenant of another pool does more than ask the way, the gateway serves it, and
// ends the connection as in an orderly stop. The client then refreshes its metadata.

// asksTheWay reports whether a request only prepares a connection, or looks for an address.
func asksTheWay(key int16) bool {
	switch kmsg.Key(key) {
	case kmsg.ApiVersions, kmsg.Metadata, kmsg.FindCoordinator, kmsg.SASLHandshake, kmsg.SASLAuthenticate:
		return true
	default:
		return false
	}
}

// isAstray reports whether a connection works for a tenant of another pool.
func (c *conn) isAstray() bool {
	return c.doesWork.Load() && c.info.Tenant != "" && c.whose().Pool != c.s.deps.Handlers.Addresses.Pool()
}

// sendToPools gives each connection that is astray a moment at which it is retired.
func (s *Server) sendToPools() {
	if !metadata.HasPools(s.deps.Handlers.Image()) {
		return
	}
	astray := s.movable(slices.DeleteFunc(s.connections(), func(c *conn) bool { return c.changingPool.Load() || !c.isAstray() })...)
	for _, c := range astray {
		c.changingPool.Store(true)
	}
	s.closeInTurn(astray, min(report.SpreadTime, time.Duration(len(astray))*timePerClose), func(c *conn) {
		// The tenant may have come back meanwhile, or its pool may have lost its last gateway.
		if c.isAstray() && len(s.movable(c)) > 0 {
			c.retire()
			return
		}
		c.changingPool.Store(false)
	})
}

// PinnedConnections is this gateway's part of report.PinnedConnections.
func (s *Server) PinnedConnections(context.Context, report.Query) (out report.Result[report.Pinned]) {
	tenants := s.deps.Handlers.Image().Tenants()
	own := s.deps.Handlers.Addresses.Pool()
	for _, c := range s.connections() {
		t := tenants.Get(c.info.Tenant)
		if t == nil || c.info.TenantHost == "" || t.Pools.Gateway == own {
			continue
		}
		i := slices.IndexFunc(out.Rows, func(row report.Pinned) bool { return row.ServerName == c.info.TenantHost })
		if i < 0 {
			i = len(out.Rows)
			out.Rows = append(out.Rows, report.Pinned{Tenant: t.Name, ServerName: c.info.TenantHost, GatewayPool: own, TenantPool: t.Pools.Gateway})
		}
		out.Rows[i].Connections++
	}
	return out
}
