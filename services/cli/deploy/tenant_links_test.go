package deploy

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestARollbackNamesLinksOfTenantsAndFences(t *testing.T) {
	all := mirror.Selection{Include: []string{".*"}}
	got := describeTenantLinks(
		[]report.MirrorLink{{Link: mirror.Link{Name: "old", Topics: all}}, {Link: mirror.Link{Name: "east", Tenants: all}}},
		[]report.Tenant{{Name: "own"}, {Name: "arrived", Mirror: &mirror.Tenant{State: mirror.Promoted}}, {Name: "gone", Mirror: &mirror.Tenant{State: mirror.Fenced}}})
	if len(got) != 2 || !strings.Contains(got[0], "link east") || !strings.Contains(got[1], "1 tenant, such as gone") {
		t.Errorf("got %q, want the link east and the tenant gone", got)
	}
}
