package tenantusage

import (
	"maps"
	"sync"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/metadata"
)

// Census sums the levels that processes report. The zero value is ready to use; it is safe for concurrent use.
type Census struct {
	mu                sync.Mutex
	reports           map[member]holding
	totals            map[string]tenant.Amounts
	began, lastReport time.Time
	// lowest are the lowest totals since lowestSince. The bill takes these, so that a shard which two owners report during a
	// handover is not billed twice.
	lowest      map[string]tenant.Amounts
	lowestSince time.Time
}

// member identifies a process. A restart replaces its report, except for a gateway, which need not have a configured id.
type member struct {
	kind        metadata.ServiceKind
	id          int32
	incarnation string
}

type holding struct {
	levels map[string]*controllerv1.TenantLevels
	at     time.Time
}

// Report takes a process's levels and returns the totals. Once in each bill interval it also returns the levels to bill.
func (c *Census) Report(now time.Time, image metadata.Reader, req *controllerv1.ReportTenantsRequest) (
	resp *controllerv1.ReportTenantsResponse, sustained map[string]tenant.Amounts,
) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.lastReport) > silenceTime {
		c.reports, c.totals, c.lowest, c.began = map[member]holding{}, map[string]tenant.Amounts{}, nil, now
	}
	c.lastReport = now
	from := member{kind: metadata.ServiceKind(req.GetKind()), id: req.GetId()}
	if from.kind == metadata.Gateway {
		from.incarnation = req.GetIncarnation()
	}
	for m, r := range c.reports {
		if m == from || now.Sub(r.at) > silenceTime || m.lostShards(image) {
			c.add(r, -1)
			delete(c.reports, m)
		}
	}
	c.reports[from] = holding{req.GetLevels(), now}
	c.add(c.reports[from], 1)

	resp = &controllerv1.ReportTenantsResponse{Learning: now.Sub(c.began) < learningTime, Totals: make(map[string]*controllerv1.TenantLevels, len(c.totals))}
	for prefix, total := range c.totals {
		resp.Totals[prefix] = protoOf(&total)
	}
	for prefix, low := range c.lowest {
		for l, n := range c.totals[prefix] {
			low[l] = min(low[l], n)
		}
		c.lowest[prefix] = low
	}
	if resp.Learning || now.Sub(c.lowestSince) >= billInterval(image.Tenants()) {
		if !resp.Learning {
			sustained = c.lowest
		}
		c.lowest, c.lowestSince = maps.Clone(c.totals), now
	}
	return resp, sustained
}

// lostShards reports whether others have taken over what the member reported.
func (m member) lostShards(image metadata.Reader) bool {
	if m.kind != metadata.Coordinator && m.kind != metadata.Tiering {
		return false
	}
	s := image.Service(m.kind, m.id)
	return s == nil || s.Fenced
}

func (c *Census) add(r holding, sign int64) {
	for prefix, reported := range r.levels {
		total := c.totals[prefix]
		amounts := amountsOf(reported)
		for _, l := range []tenant.Limit{tenant.Schemas, tenant.SchemaBytes} {
			if amounts[l] > 0 { // Every gateway that has a tenant's schemas has all of them, so the last report counts.
				total[l], amounts[l] = max(0, sign*amounts[l]), 0
			}
		}
		total.Add(&amounts, sign)
		if c.totals[prefix] = total; total == (tenant.Amounts{}) {
			delete(c.totals, prefix)
		}
	}
}
