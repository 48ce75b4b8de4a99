package throttle

import (
	"context"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/lib/metadata"
)

// reportTimeout leaves the controller client enough time to notice a frozen controller.
const reportTimeout = 2 * time.Second

// report exchanges one message with the allocator. Under quota.scope=cluster or with tenants it does so without traffic too, to have the shares
// at hand when clients move here.
func (m *Manager) report(ctx context.Context) {
	req := m.usage(m.deps.Now())
	if !m.clusterScope && len(req.Usage) == 0 && m.deps.Image().Tenants() == nil {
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
	} else if !resp.GetLearning() {
		m.grants = make(map[uint64]*controllerv1.QuotaGrant, len(resp.GetGrants()))
		for _, g := range resp.GetGrants() {
			m.grants[g.GetId()] = g
		}
	}
	m.unallocated = err != nil || resp.GetLearning()
	now, gateways := m.deps.Now(), m.liveGateways()
	for l := range m.paced {
		m.applyGrant(now, l, gateways)
	}
}

func (m *Manager) usage(now time.Time) *controllerv1.ReportQuotasRequest {
	req := &controllerv1.ReportQuotasRequest{GatewayId: m.gatewayID}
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
			})
		}
	}
	return req
}

// applyGrant needs m.mu.
func (m *Manager) applyGrant(now time.Time, l *limiter, gateways int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := m.grants[l.id]
	if l.share, l.clusterLoad = 1, float64(g.GetRate()); g.GetShare() > 0 {
		l.share = float64(g.GetShare())
		if m.unallocated && g.GetSteadyShare() > 0 {
			l.share = float64(g.GetSteadyShare())
		}
	}
	l.pace.SetShare(now, l.share)
	if g == nil {
		l.pace.SplitEvenly(now, gateways)
	}
}

func (m *Manager) liveGateways() (n int) {
	for _, s := range m.deps.Image().Services(metadata.Gateway) {
		if !s.Fenced {
			n++
		}
	}
	return n
}
