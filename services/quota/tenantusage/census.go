package tenantusage

import (
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Census runs in the active controller, and sums the levels that processes report. A level is how much a tenant holds at present of
// something that has a limit, such as connections or stored bytes.
//
// Both directions carry only changes. A report names the one before it by the id that the Census gave that, and a process names the
// version of the totals that it knows. If the Census does not have that report, it answers without an id, and the process sends all its
// levels again. A process that falls silent is dropped from the totals.
//
// The zero value is ready to use; it is safe for concurrent use.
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
	// touched are the tenants whose totals the current report may have changed.
	touched []string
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

// holding is all that a member has reported, by tenant's prefix. id and at are those of its latest report.
type holding struct {
	id           int64
	levels       map[string]*controllerv1.TenantLevels
	at           time.Time
	remoteShards *controllerv1.ShardNumbers
}

// Report takes a process's levels and returns the totals. Once in each bill interval it also returns the levels to bill.
func (c *Census) Report(now time.Time, image metadata.Reader, req *controllerv1.ReportTenantsRequest) (
	resp *controllerv1.ReportTenantsResponse, sustained map[string]tenant.Amounts,
) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// This controller has just become active, or has heard nobody for a while. What it knew is outdated, so it starts again.
	if now.Sub(c.lastReport) > silenceTime {
		c.reports = map[member]holding{}
		c.totals = map[string]tenant.Amounts{}
		c.lowest = nil
		c.began = now
		c.told = map[string]versioned{}
		c.version = 1 + rand.Int64N(1<<62)
		c.firstVersion = c.version
	}
	c.lastReport = now
	from := member{kind: metadata.ServiceKind(req.GetKind()), id: req.GetId()}
	if from.kind == metadata.Gateway {
		from.incarnation = req.GetIncarnation()
	}
	previous := req.GetPreviousReportId()
	if previous != 0 && previous != c.reports[from].id {
		return &controllerv1.ReportTenantsResponse{}, nil
	}
	for m, r := range c.reports {
		isGone := now.Sub(r.at) > silenceTime || m.lostShards(image)
		// A complete report replaces all that its sender held.
		if m == from && previous == 0 || m != from && isGone {
			c.drop(m)
		}
	}
	id := c.take(now, from, req)
	c.noteTotals()

	resp = c.totalsSince(req.GetKnownVersion(), image.Tenants())
	resp.ReportId = id
	resp.LacksRemoteShards = c.lacksRemoteShards(image)
	resp.Learning = now.Sub(c.began) < learningTime
	if resp.Learning || now.Sub(c.lowestSince) >= billInterval(image.Tenants()) {
		if !resp.Learning {
			sustained = c.lowest
		}
		c.lowest = maps.Clone(c.totals)
		c.lowestSince = now
		maps.DeleteFunc(c.told, func(prefix string, _ versioned) bool { return image.Tenants().Get(tenant.Prefix(prefix)) == nil })
	}
	return resp, sustained
}

// lacksRemoteShards reports whether some shard of tiering is in no report.
func (c *Census) lacksRemoteShards(image metadata.Reader) bool {
	covered := map[int32]bool{}
	for _, r := range c.reports {
		for _, number := range r.remoteShards.GetNumbers() {
			covered[number] = true
		}
	}
	return len(covered) < remoteShardCount(image)
}

func remoteShardCount(image metadata.Reader) int {
	if shards := image.TopicByName(internaltopic.RemoteLogMetadata); shards != nil {
		return len(shards.Partitions)
	}
	return 0
}

func (c *Census) drop(m member) {
	for prefix, levels := range c.reports[m].levels {
		c.add(prefix, levels, -1)
	}
	delete(c.reports, m)
}

// take replaces what a member holds of some tenants, and returns the report's id.
func (c *Census) take(now time.Time, from member, req *controllerv1.ReportTenantsRequest) int64 {
	changed := req.GetLevels()
	held := c.reports[from].levels
	if held == nil {
		held = make(map[string]*controllerv1.TenantLevels, len(changed))
	}
	for prefix, levels := range changed {
		if before := held[prefix]; before != nil {
			c.add(prefix, before, -1)
		}
		c.add(prefix, levels, 1)
		held[prefix] = levels
	}
	c.reports[from] = holding{id: 1 + rand.Int64N(1<<62), levels: held, at: now, remoteShards: req.GetRemoteShards()}
	return c.reports[from].id
}

// noteTotals updates what follows from the totals, once a report is in them as a whole.
func (c *Census) noteTotals() {
	for _, prefix := range c.touched {
		total := c.totals[prefix]
		if c.told[prefix].total != total {
			c.version++
			c.told[prefix] = versioned{total, c.version}
		}
		if low, ok := c.lowest[prefix]; ok {
			for l, n := range total {
				low[l] = min(low[l], n)
			}
			c.lowest[prefix] = low
		}
	}
	c.touched = c.touched[:0]
}

// totalsSince returns what has changed since a version, or everything if that is none of this Census.
func (c *Census) totalsSince(known int64, tenants *tenant.Set) *controllerv1.ReportTenantsResponse {
	resp := &controllerv1.ReportTenantsResponse{
		Totals: map[string]*controllerv1.TenantLevels{}, ChangesOnly: c.firstVersion <= known && known <= c.version,
	}
	for prefix, told := range c.told {
		isNews := told.version > known || !resp.ChangesOnly && told.total != (tenant.Amounts{})
		if isNews && tenants.Get(tenant.Prefix(prefix)) != nil {
			resp.Totals[prefix] = protoOf(&told.total)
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

// add adds a member's levels to a tenant's total, or with a sign of -1 takes them away.
func (c *Census) add(prefix string, levels *controllerv1.TenantLevels, sign int64) {
	c.touched = append(c.touched, prefix)
	total := c.totals[prefix]
	amounts := amountsOf(levels)
	for _, l := range []tenant.Limit{tenant.Schemas, tenant.SchemaBytes} {
		if amounts[l] > 0 { // Every gateway that has a tenant's schemas has all of them, so the last report counts.
			total[l] = max(0, sign*amounts[l])
			amounts[l] = 0
		}
	}
	total.Add(&amounts, sign)
	c.totals[prefix] = total
	if total == (tenant.Amounts{}) {
		delete(c.totals, prefix)
	}
}
