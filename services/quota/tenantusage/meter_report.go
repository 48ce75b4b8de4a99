package tenantusage

import (
	"context"
	"maps"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file is a Meter's exchange with the controller: it sends what each tenant holds in this process, and gets the cluster's totals back.
// Most tenants of a platform are idle, so reports and their responses name only those that have changed. Such a partial report names the
// previous one by its id. If the controller does not have that one, it returns no new id, and the Meter sends a complete report.

// account is a tenant as the reporting goroutine sees it.
type account struct {
	tenant *tenant.Tenant
	tally  *Tally
	// claimed is what the controller was last told: what the tenant holds here, plus the additions that wait for the controller's totals.
	claimed tenant.Amounts
}

// list makes the accounts those of a set. After a change the next report is complete, which drops deleted tenants.
func (m *Meter) list(tenants *tenant.Set) {
	if tenants == m.listed {
		return
	}
	m.listed = tenants
	m.reportID = 0
	m.accounts = m.accounts[:0]
	for _, current := range tenants.All() {
		m.accounts = append(m.accounts, account{tenant: current, tally: m.Of(current.Prefix)})
	}
}

// report sends one report. Whether or not that succeeds, the additions that have waited for it are then admitted or refused.
func (m *Meter) report(ctx context.Context) error {
	m.list(m.config.Image().Tenants())
	if len(m.accounts) == 0 && len(m.batches) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	err := m.exchange(ctx)
	for i := range m.accounts {
		m.accounts[i].tally.decideSent()
	}
	return err
}

// exchange sends a report, and a complete one after it if the controller cannot use that.
func (m *Meter) exchange(ctx context.Context) error {
	now := time.Now()
	req := m.request(now)
	m.reportID = 0
	resp, err := m.config.Report(ctx, req)
	if err != nil {
		return err
	}
	if req.Batch != nil {
		m.batches = m.batches[1:]
	}
	m.reportID = resp.GetReportId()
	if req.PreviousReportId != 0 && m.reportID == 0 {
		return m.exchange(ctx)
	}
	m.version = resp.GetVersion()
	if !resp.GetChangesOnly() {
		m.totals = map[string]*controllerv1.TenantLevels{}
	}
	maps.Copy(m.totals, resp.GetTotals())
	for i := range m.accounts {
		a := &m.accounts[i]
		totals := amountsOf(m.totals[string(a.tenant.Prefix)])
		a.tally.learn(a.tenant, &totals, &a.claimed, resp, now)
	}
	m.hasTotals.Store(true)
	return nil
}

// request builds a report with the levels that the controller does not have yet, and the oldest batch of traffic that it has not
// acknowledged.
func (m *Meter) request(now time.Time) *controllerv1.ReportTenantsRequest {
	req := &controllerv1.ReportTenantsRequest{
		Kind: m.config.Kind, Id: m.config.ID, Incarnation: m.incarnation, Levels: map[string]*controllerv1.TenantLevels{},
		KnownVersion: m.version, PreviousReportId: m.reportID, RemoteShards: &controllerv1.ShardNumbers{Numbers: m.remoteShards},
	}
	for i := range m.accounts {
		a := &m.accounts[i]
		var known tenant.Amounts
		if m.reportID != 0 {
			known = a.claimed
		}
		a.claimed = a.tally.claim(a.tenant, now)
		// Schemas are not added up. The last report counts, so they are repeated in case that was of a gateway which has gone.
		hasSchemas := a.claimed[tenant.Schemas] > 0 || a.claimed[tenant.SchemaBytes] > 0
		if a.claimed != known || hasSchemas {
			req.Levels[string(a.tenant.Prefix)] = protoOf(&a.claimed)
		}
	}
	if len(m.batches) > 0 {
		req.Batch = m.batches[0]
	}
	return req
}
