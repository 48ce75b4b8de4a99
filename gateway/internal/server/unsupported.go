package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A client that sends a version which the gateway does not serve sees only a closed connection, as with Kafka. So the gateway tells the
// log and the report about it. Such a client retries all the time, and any client can provoke this, so both are bounded.

const (
	// unsupportedPerTenant bounds the clients that are remembered. A bound over all would let one tenant hide the others' clients.
	unsupportedPerTenant = 20
	// unsupportedLogInterval is the time between two lines about one client. Over all clients, lines come in bursts of
	// unsupportedPerTenant, and then one in each unsupportedLogPause.
	unsupportedLogInterval = time.Minute
	unsupportedLogPause    = 5 * time.Second
)

// unsupportedVersion is a request for a known API in a version that is not served.
type unsupportedVersion struct {
	api     *handler.API
	version int16
}

func (e unsupportedVersion) Error() string {
	age := "old"
	if e.version > e.api.Max {
		age = "new"
	}
	return fmt.Sprintf("the client is too %s: version %d of %s is not supported; upgrade it, or set it to a Kafka version from 2.1 to 4.4, "+
		"so that it sends a version from %d to %d", age, e.version, e.api.Name, e.api.Min, e.api.Max)
}

// unsupportedClients are the latest clients of each tenant that were refused for a version. It is safe for concurrent use.
type unsupportedClients struct {
	mu sync.Mutex
	// byTenant has the one that was refused last at the end.
	byTenant map[tenant.Prefix][]unsupportedClient
	log      ratelimit.Log
}

type unsupportedClient struct {
	report.UnsupportedClient
	refusedAt, loggedAt time.Time
}

// note remembers a refusal, and reports whether to log it.
func (u *unsupportedClients) note(owner tenant.Prefix, client report.UnsupportedClient, now time.Time) (logs bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.forget(now)
	known := u.byTenant[owner]
	entry := unsupportedClient{UnsupportedClient: client}
	if i := slices.IndexFunc(known, func(c unsupportedClient) bool { return c.UnsupportedClient == client }); i >= 0 {
		entry = known[i]
		known = slices.Delete(known, i, i+1)
	}
	entry.refusedAt = now
	if now.Sub(entry.loggedAt) >= unsupportedLogInterval {
		_, logs = u.log.Allow(now, unsupportedLogPause, unsupportedPerTenant)
	}
	if logs {
		entry.loggedAt = now
	}
	if u.byTenant == nil {
		u.byTenant = map[tenant.Prefix][]unsupportedClient{}
	}
	u.byTenant[owner] = append(known[max(0, len(known)+1-unsupportedPerTenant):], entry)
	return logs
}

// forget needs the mutex.
func (u *unsupportedClients) forget(now time.Time) {
	for owner, known := range u.byTenant {
		known = slices.DeleteFunc(known, func(c unsupportedClient) bool { return now.Sub(c.refusedAt) > report.UnsupportedWindow })
		u.byTenant[owner] = known
		if len(known) == 0 {
			delete(u.byTenant, owner)
		}
	}
}

// of returns a tenant's clients, or all for the empty prefix.
func (u *unsupportedClients) of(asker tenant.Prefix, now time.Time) (clients []report.UnsupportedClient) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.forget(now)
	for owner, known := range u.byTenant {
		if asker != "" && asker != owner {
			continue
		}
		for _, c := range known {
			clients = append(clients, c.UnsupportedClient)
		}
	}
	return clients
}

// UnsupportedClients is this gateway's part of report.UnsupportedClients.
func (s *Server) UnsupportedClients(_ context.Context, q report.Query) report.Result[report.UnsupportedClient] {
	return report.Result[report.UnsupportedClient]{Rows: s.unsupported.of(q.Tenant, s.deps.Now())}
}

// noteUnsupported is for the reading goroutine.
func (c *conn) noteUnsupported(reason unsupportedVersion) {
	c.refreshIdentity()
	who := *c.meter.identity.Load()
	client := report.UnsupportedClient{
		Identity: who, API: reason.api.Name, Version: reason.version, MinVersion: reason.api.Min, MaxVersion: reason.api.Max,
	}
	if c.s.unsupported.note(c.info.Tenant, client, c.s.deps.Now()) {
		c.s.deps.Logger.Warn("refusing a client", "reason", reason, "client_id", who.ClientID, "principal", who.Principal,
			"client", c.client.Address, "listener", c.info.Listener)
	}
}
