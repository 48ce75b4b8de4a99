package throttle

import (
	"cmp"
	"context"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// reportTimeout leaves the controller client enough time to notice a frozen controller.
const reportTimeout = 2 * time.Second

// expectsMoves reports whether clients with a cluster-wide limit may move here. The gateway then reports without traffic too, to have
// their shares at hand.
func (m *Manager) expectsMoves() bool {
	image := m.deps.Image()
	return image.Tenants() != nil || m.clusterScope(image) && hasClientQuotas(image)
}

func hasClientQuotas(image metadata.Reader) bool {
	for range image.ClientQuotas() {
		return true
	}
	return false
}

// report exchanges one message with the allocator.
func (m *Manager) report(ctx context.Context) {
	req := m.usage(m.deps.Now())
	if len(req.Usage) == 0 && !m.expectsMoves() {
		return
	}
	call, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	resp, err := m.deps.Allocator(call, req)
	if ctx.Err() != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		m.reportFailures.Add(1)
		if !m.unallocated {
			m.deps.Logger.Warn("cannot report quota usage to the active controller; keeping the last shares", "error", err)
		}
	}
	m.unallocated = err != nil || resp.GetLearning()
	if m.unallocated {
		return
	}
	m.grants = make(map[uint64]*controllerv1.QuotaGrant, len(resp.GetGrants()))
	m.grantedAt = m.deps.Now()
	for _, g := range resp.GetGrants() {
		m.grants[g.GetId()] = g
	}
	gateways := m.liveGateways()
	for l := range m.paced {
		m.applyGrant(l, gateways)
	}
}

func (m *Manager) usage(now time.Time) *controllerv1.ReportQuotasRequest {
	req := &controllerv1.ReportQuotasRequest{GatewayId: m.gatewayID, UptimeMs: now.Sub(m.history.began).Milliseconds()}
	m.mu.Lock()
	defer m.mu.Unlock()
	for l := range m.paced {
		l.mu.Lock()
		u, ok := l.pace.Report(now)
		l.mu.Unlock()
		if ok {
			req.Usage = append(req.Usage, &controllerv1.QuotaUsage{
				Id: l.id, Total: u.Total, Recent: float32(u.Recent), Unpaid: float32(u.Unpaid),
				Active: u.Active, Saturated: u.Saturated, Rate: float32(u.Rate), UnsaturatedRate: float32(u.UnsaturatedRate),
				TurnRate: float32(u.TurnRate), Owed: float32(u.Owed), Next: float32(u.Next), NextDueSeconds: float32(u.NextDue),
			})
		}
	}
	return req
}

// applyGrant needs m.mu.
func (m *Manager) applyGrant(l *limiter, gateways int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := m.grants[l.id]
	l.share = 1
	l.clusterLoad = float64(g.GetRate())
	if g.GetShare() > 0 {
		l.share = float64(g.GetShare())
	}
	l.pace.SetShare(m.grantedAt, l.share, cmp.Or(float64(g.GetSteadyShare()), l.share))
	if g == nil {
		l.pace.SplitEvenly(m.grantedAt, gateways)
	} else if g.Backlog != nil {
		l.pace.Schedule(m.grantedAt, float64(g.GetBacklog()))
	}
}

func (m *Manager) liveGateways() (n int) {
	for _, s := range m.deps.Image().Services(metadata.Gateway) {
		if s.TakesClients() {
			n++
		}
	}
	return n
}
