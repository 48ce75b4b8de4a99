package tenants

import (
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestUsageHasARowForEachTenant(t *testing.T) {
	var got strings.Builder
	output.TableOf(usageByTenant([]report.Usage{
		{Tenant: "idle", Key: "max.topics", Limit: 10},
		{Tenant: "acme", Key: "max.topics", Used: 5, Limit: 10},
		{Tenant: "acme", Key: "produce.byte.rate", Used: 10 << 20},
		{Tenant: "acme", Key: "max.local.bytes", Used: 999 << 20, Limit: 1000 << 20},
	}), tenantUsageHeader, tenantUsageRow).Write(&got, false, nil)
	const want = tenantUsageHeader + " acme 5 - - 10MiB/s - 999MiB - max.local.bytes 99% idle 0 - - - - - - - -"
	if !slices.Equal(strings.Fields(got.String()), strings.Fields(want)) {
		t.Errorf("got\n%swant %s", &got, want)
	}
}

func TestUsagePrintsNoLimitAsAlterTakesIt(t *testing.T) {
	if got := limitRow(report.Usage{Key: "max.topics"})[3]; got != "unlimited" {
		t.Errorf("got the limit %v, want unlimited", got)
	}
}
