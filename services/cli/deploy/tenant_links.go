package deploy

import (
	"context"
	"fmt"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

// tenantLinkUses describes what a release without links of whole tenants would get wrong: it would stop their revocations, and let a
// tenant make changes that another cluster serves.
func (c *cluster) tenantLinkUses(ctx context.Context, tenants []report.Tenant) ([]string, error) {
	links, err := report.Links.Get(ctx, c.client, report.Query{})
	return describeTenantLinks(links.Rows, tenants), err
}

func describeTenantLinks(links []report.MirrorLink, tenants []report.Tenant) (uses []string) {
	for _, l := range links {
		if l.CopiesTenants() {
			uses = append(uses, fmt.Sprintf("the link %s copies whole tenants: promote or delete those, and then delete the link", l.Name))
		}
	}
	if fenced := lists.Filter(tenants, func(t report.Tenant) bool { return t.Mirror.Is(mirror.Fenced) }); len(fenced) > 0 {
		uses = append(uses, fmt.Sprintf("it has fenced %s, such as %s: delete those, since another cluster serves them", phrase.Count(len(fenced), "tenant"), fenced[0].Name))
	}
	return uses
}
