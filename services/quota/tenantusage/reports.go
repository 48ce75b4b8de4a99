package tenantusage

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file makes the rows of the reports about tenants. In a query, Tenant is the prefix of the client that asks, and is empty for the
// operator. A tenant's client sees only its own tenant, and less of it.

// selected returns the tenants of a query. To a tenant's client, the others do not exist.
func selected(image metadata.Reader, name string, q report.Query) (all []*tenant.Tenant, err error) {
	for _, t := range image.Tenants().All() {
		if q.Tenant.Owns(string(t.Prefix)) && (name == "" || name == t.Name) {
			all = append(all, t)
		}
	}
	if name != "" && len(all) == 0 {
		return nil, errcode.ResourceNotFound.Errorf("there is no tenant %.100q", name)
	}
	return all, nil
}

// mirrorState returns how a tenant is copied between clusters, or nil if it never was. A tenant's client gets only a part of that.
func mirrorState(image metadata.Reader, p tenant.Prefix, q report.Query) *mirror.Tenant {
	switch state := image.Mirrors().Tenant(p); {
	case state == nil || state.State == "":
		return nil
	case q.Tenant != "":
		return &mirror.Tenant{State: state.State, SinceMs: state.SinceMs, Link: state.Link, Trial: state.Trial}
	default:
		return state
	}
}

// Tenants returns the rows of report.Tenants.
func Tenants(image metadata.Reader, q report.TenantQuery) ([]report.Tenant, error) {
	tenants, err := selected(image, q.TenantName, q.Query)
	rows := make([]report.Tenant, len(tenants))
	// lost has, by tenant's name, the principals and listeners that it once had.
	lost := map[string][]string{}
	for claim, name := range metadata.FormerClaims(image) {
		lost[name] = append(lost[name], claim)
	}
	for i, t := range tenants {
		used := metadata.LimitedUsage(image, t.Prefix)
		rows[i] = report.Tenant{
			Name: t.Name, Topics: int(used[tenant.Topics]), Partitions: int(used[tenant.Partitions]), Configs: metadata.TenantConfigs(image, t.Name),
		}
		rows[i].Mirror = mirrorState(image, t.Prefix, q.Query)
		if q.Tenant != "" {
			rows[i].Configs = t.PublicConfigs()
			continue
		}
		// A tenant that has lost its last principal is closed: it still admits only its own users. That is not stored among its configs.
		if len(t.Principals) == 0 && metadata.HadPrincipals(image, t.Prefix) {
			rows[i].Configs = maps.Clone(rows[i].Configs)
			rows[i].Configs[tenant.ClosedKey] = "true"
		}
		slices.Sort(lost[t.Name])
		for _, claim := range lost[t.Name] {
			if strings.Contains(claim, ":") { // A principal is like User:alice, and a listener's name has no colon.
				rows[i].FormerPrincipals = append(rows[i].FormerPrincipals, claim)
			} else {
				rows[i].FormerListeners = append(rows[i].FormerListeners, claim)
			}
		}
	}
	return rows, err
}

// Usage returns the rows of report.TenantUsage.
func (m *Meter) Usage(image metadata.Reader, q report.UsageQuery) ([]report.Usage, error) {
	tenants, err := selected(image, q.TenantName, q.Query)
	rows := make([]report.Usage, 0, len(tenants)*int(tenant.LimitCount))
	for _, t := range tenants {
		tally := m.Of(t.Prefix)
		inMetadata := metadata.LimitedUsage(image, t.Prefix)
		for l := range tenant.LimitCount {
			used, isKnown := tally.knownUse(l)
			used += inMetadata[l]
			if !isKnown {
				used = -1
			}
			if q.InUse && used == 0 {
				continue
			}
			rows = append(rows, report.Usage{
				Tenant: t.Name, Key: l.Key(), Used: used, Limit: t.Limits[l], Unit: l.Definition().Unit,
				Default: t.Limits[l] > 0 && t.HasDefault(l),
			})
		}
	}
	return rows, err
}

// BillFor returns the rows of report.Bill.
func BillFor(image metadata.Reader, q report.BillQuery) ([]report.BillLine, error) {
	lines, err := readBill(image, q)
	if err := cmp.Or(q.CheckDays(), err); err != nil {
		return nil, err
	}
	if _, err := selected(image, q.TenantName, q.Query); err != nil && len(lines) == 0 {
		return nil, errcode.ResourceNotFound.Errorf("%s, and none in the usage report", errcode.Text(err))
	}
	for i := range lines {
		lines[i].Prefix = q.Tenant.Cut(lines[i].Prefix)
	}
	return slices.DeleteFunc(lines, func(l report.BillLine) bool { return l.Day < q.From || q.To != "" && l.Day > q.To }), nil
}
