package reports

import (
	"cmp"
	"context"
	"slices"

	"chancery.example/chancery.git/services/access/tenantcopy"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Keys guards the users' stored keys.
type Keys interface {
	// Check says why the client may not have them.
	Check() error
	// Note is called with each copy before the client gets it.
	Note(*mirror.TenantCopy)
}

// tenantCopies is refused to a Viewer without Keys, such as that of the admin port.
func tenantCopies(_ context.Context, r request, query report.TenantCopiesQuery) (out report.Result[mirror.SourceTenant], _ error) {
	if r.Keys == nil {
		return out, errcode.ClusterAuthorizationFailed.Errorf("Tenants are copied only over Kafka's protocol.")
	}
	if err := r.Keys.Check(); err != nil {
		return out, err
	}
	q := *cmp.Or(query.Copy, &report.CopyQuery{})
	image := r.from.Image()
	if q.ClusterID != "" && q.ClusterID != image.ClusterID() {
		return out, errcode.InconsistentClusterId.Errorf("This is the cluster %s, and not %.60s.", image.ClusterID(), q.ClusterID)
	}
	out.Rows = tenantcopy.Answer(image, q)
	for _, row := range out.Rows {
		if row.Copy != nil && !q.DryRun {
			r.Keys.Note(row.Copy)
		}
	}
	return out, nil
}

func mirroredTenants(ctx context.Context, r request, q report.MirroredTenantsQuery) (report.Result[report.MirroredTenant], error) {
	out := report.Result[report.MirroredTenant]{Rows: []report.MirroredTenant{}}
	image := r.from.Image()
	for _, t := range image.Tenants().All() {
		state := image.Mirrors().Tenant(t.Prefix)
		if state != nil && state.State != "" && cmp.Or(q.Link, state.Link) == state.Link && cmp.Or(q.TenantName, t.Name) == t.Name {
			out.Rows = append(out.Rows, report.MirroredTenant{Name: t.Name, Prefix: t.Prefix, Tenant: *state})
		}
	}
	if !slices.ContainsFunc(out.Rows, func(t report.MirroredTenant) bool { return t.IsChanging() }) {
		return out, nil
	}
	parts := fromInstances(ctx, r, report.MirroredTenants, q)
	out.Gaps = parts.Gaps
	waits := lists.Index(parts.Rows, func(t report.MirroredTenant) (tenant.Prefix, string) { return t.Prefix, t.WaitsFor })
	for i, row := range out.Rows {
		if row.IsChanging() {
			out.Rows[i].WaitsFor = waits[row.Prefix]
		}
	}
	return out, nil
}
