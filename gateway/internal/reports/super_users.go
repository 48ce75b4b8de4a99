package reports

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/extensions/report"
)

// superUsers makes report.SuperUsers. Those outside tenants are this gateway's, and diagnose reports if the gateways' files differ.
func superUsers(_ context.Context, r request, _ report.Query) (report.Result[string], error) {
	out := report.Result[string]{Rows: []string{}}
	if r.Tenant == "" {
		out.Rows = append(out.Rows, r.Access.SuperUsers()...)
	}
	for _, t := range r.from.Image().Tenants().All() {
		if r.Tenant != "" && r.Tenant != t.Prefix {
			continue
		}
		for _, user := range t.SuperUsers {
			out.Rows = append(out.Rows, r.Tenant.CutFromPrincipal(t.Prefix.AddToPrincipal(user)))
		}
	}
	slices.Sort(out.Rows)
	return out, nil
}
