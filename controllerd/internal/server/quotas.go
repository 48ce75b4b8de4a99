package server

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/quota/clientquota"
	"chancery.example/chancery.git/services/quota/quotashare"

	"chancery.example/chancery.git/controllerd/internal/rules"
)

// This file has the controller's three parts in quotas.
//
// ReportQuotas divides the limits that apply over all gateways, such as a tenant's bytes per second. No gateway sees all the traffic, so
// each reports its usage here, and is granted a share in return. alterClientQuotas stores the quotas that an operator sets. metered serves
// controller_mutation_rate, the quota on creating and deleting partitions: the controller counts them, and tells the gateway.

// allocator computes the gateways' shares of cluster-wide limits. Its state is only in memory, and has a mutex of its own. It runs beside
// the controller's event loop, so reports never wait for the metadata log.
type allocator struct {
	sync.Mutex
	quotashare.Allocator
}

// disconnected forgets the usage of a gateway whose connection has ended, as after a kill, so that the other gateways get its shares at
// once.
func (a *allocator) disconnected(kind metadata.ServiceKind, id int32) {
	if kind == metadata.Gateway {
		a.Lock()
		defer a.Unlock()
		a.Forget(id)
	}
}

// ReportQuotas exchanges a gateway's usage of cluster-wide limits for their current shares.
func (s *Server) ReportQuotas(ctx context.Context, req *controllerv1.ReportQuotasRequest) (*controllerv1.ReportQuotasResponse, error) {
	// mustBeActive returns the error that names the active controller. In the active one it would wait for the metadata log, so it is
	// skipped there.
	if !s.Controller.IsActive() {
		if err := s.mustBeActive(ctx); err != nil {
			return nil, err
		}
	}
	// A flow is one connection's use of a limit. Amounts are in seconds' worth of the limit; Unpaid, for example, is the part of the usage
	// for which flows are still being held back. quotashare.Usage explains each field.
	usage := make([]quotashare.Usage, len(req.GetUsage()))
	for i, u := range req.GetUsage() {
		usage[i] = quotashare.Usage{
			ID: u.GetId(), Total: u.GetTotal(), Recent: float64(u.GetRecent()), Unpaid: float64(u.GetUnpaid()),
			Active: u.GetActive(), Saturated: u.GetSaturated(), Rate: float64(u.GetRate()), UnsaturatedRate: float64(u.GetUnsaturatedRate()),
			TurnRate: float64(u.GetTurnRate()), Owed: float64(u.GetOwed()), Next: float64(u.GetNext()), NextDue: float64(u.GetNextDueSeconds()),
			Uptime: time.Duration(req.GetUptimeMs()) * time.Millisecond,
		}
	}
	s.allocator.Lock()
	// An allocator that has just begun is learning: it has not heard from all gateways yet, so it grants nothing, and they keep their last
	// shares.
	grants, learning := s.allocator.Report(time.Now(), req.GetGatewayId(), usage)
	s.allocator.Unlock()
	resp := &controllerv1.ReportQuotasResponse{Learning: learning, Grants: make([]*controllerv1.QuotaGrant, len(grants))}
	for i, g := range grants {
		resp.Grants[i] = &controllerv1.QuotaGrant{
			Id: g.ID, Share: float32(g.Share), SteadyShare: float32(g.SteadyShare), Rate: float32(g.Rate), Backlog: new(float32(g.Backlog)),
		}
	}
	return resp, nil
}

// alterClientQuotas answers AlterClientQuotas. A quota on an address may name a host, and is valid only if that name resolves. The names
// are looked up here, before the decision, because DNS must not block the controller's event loop.
func (s *Server) alterClientQuotas(ctx context.Context, e *commonv1.Envelope, req *kmsg.AlterClientQuotasRequest) (*commonv1.EnvelopeReply, error) {
	lookups, cancel := context.WithTimeout(ctx, clientquota.LookupTimeout)
	defer cancel()
	resolved := map[string]bool{}
	image := s.Feed.State().Image
	for _, entry := range req.Entries {
		for _, e := range entry.Entity {
			if e.Type != "ip" || e.Name == nil {
				continue
			}
			// The quota of a host that no longer resolves must remain removable.
			known := image != nil && image.ClientQuota(metadata.QuotaEntity{IP: clientquota.Named(*e.Name)}) != nil
			_, err := clientquota.Addresses(lookups, *e.Name)
			resolved[*e.Name] = known || err == nil
		}
	}
	answer, err := s.admit(ctx, e, 0, func(m *rules.Manager) (rules.Decision, error) { return m.AlterClientQuotas(req, resolved), nil })
	if err != nil {
		return nil, err
	}
	return reply(e, answer.Reply, answer.Offset)
}

// decider makes the decision on one request. It runs on the event loop.
type decider = func(*rules.Manager) (rules.Decision, error)

func callerOf(e *commonv1.Envelope) rules.Caller {
	return rules.Caller{Principal: e.GetPrincipal(), ClientID: e.GetClientId(), Trusted: e.GetTrusted(), ViaListener: e.GetListener() != ""}
}

// metered has the event loop decide on a request, and returns the reply. The reply also says how many mutations, which are created or
// deleted partitions, were charged to the client's controller_mutation_rate.
func (s *Server) metered(ctx context.Context, e *commonv1.Envelope, req kmsg.Request, decide decider) (*commonv1.EnvelopeReply, error) {
	var mutations int64
	arrived := time.Now()
	// A request that creates partitions first waits for its tenant's turn. The turn lasts until the leaders have opened the new logs.
	endCreation := s.awaitCreation(ctx, e, req)
	// The reply waits for those leaders for the rest of the request's timeout, but gets half of the timeout however long the turn took to
	// come.
	wait, _ := maxWait(req)
	answer, err := s.admit(ctx, e, max(wait-time.Since(arrived), wait/2), func(m *rules.Manager) (rules.Decision, error) {
		d, err := decide(m)
		mutations = d.Mutations
		return d, err
	})
	endCreation(answer.Opened)
	if err != nil {
		return nil, err
	}
	out, err := reply(e, answer.Reply, answer.Offset)
	if err == nil {
		out.Mutations = mutations
	}
	return out, err
}
