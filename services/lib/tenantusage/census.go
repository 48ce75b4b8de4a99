package tenantusage

import (
	"maps"
	"math/rand/v2"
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
	// told has the totals as processes have got them. Versions begin at random, so that those of another Census are not among them.
	told                  map[string]versioned
	firstVersion, version int64
}

type versioned struct {
	total   tenant.Amounts
	version int64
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
		c.told, c.version = map[string]versioned{}, 1+rand.Int64N(1<<62)
		c.firstVersion = c.version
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

	resp = c.totalsSince(req.GetKnownVersion(), image.Tenants())
	resp.Learning = now.Sub(c.began) < learningTime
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
		maps.DeleteFunc(c.told, func(prefix string, _ versioned) bool { return image.Tenants().Get(tenant.Prefix(prefix)) == nil })
	}
	return resp, sustained
}

// totalsSince returns what has changed since a version, or everything if that is none of this Census.
func (c *Census) totalsSince(known int64, tenants *tenant.Set) *controllerv1.ReportTenantsResponse {
	resp := &controllerv1.ReportTenantsResponse{
		Totals: map[string]*controllerv1.TenantLevels{}, ChangesOnly: c.firstVersion <= known && known <= c.version,
	}
	for _, t := range tenants.All() {
		prefix := string(t.Prefix)
		told, total := c.told[prefix], c.totals[prefix]
		if told.total != total {
			c.version++
			told = versioned{total, c.version}
			c.told[prefix] = told
		}
		if told.version > known || !resp.ChangesOnly && total != (tenant.Amounts{}) {
			resp.Totals[prefix] = protoOf(&total)
		}
	}
	resp.Version = c.version
	return resp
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
