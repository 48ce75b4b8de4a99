package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestFlagsForGroupsAndPrincipalsTakeTenantsNames(t *testing.T) {
	for commands := (Env{}).Commands(); len(commands) > 0; commands = append(commands[1:], commands[0].Commands()...) {
		commands[0].Flags().VisitAll(func(f *pflag.Flag) {
			placeholder, _ := pflag.UnquoteUsage(f)
			if _, ok := f.Value.(*nameFlag); !ok && slices.Contains([]string{"TOPIC", "GROUP", "PRINCIPAL"}, placeholder) {
				t.Errorf("%s --%s: want it in nameFlags", commands[0].CommandPath(), f.Name)
			}
		})
	}
}

func TestUsageHasARowForEachTenant(t *testing.T) {
	var got strings.Builder
	tableOf(usageByTenant([]report.Usage{
		{Tenant: "idle", Key: "max.topics", Limit: 10},
		{Tenant: "acme", Key: "max.topics", Used: 5, Limit: 10},
		{Tenant: "acme", Key: "produce.byte.rate", Used: 10 << 20},
		{Tenant: "acme", Key: "max.local.bytes", Used: 999 << 20, Limit: 1000 << 20},
	}), tenantUsageHeader, tenantUsageRow).write(&got, false, nil)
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

func TestOnlyPatternsThatAskForATenantSelectByIt(t *testing.T) {
	tenants := tenantname.NewTenants(func() map[string]tenant.Prefix { return map[string]tenant.Prefix{"contest": "_t7newez-"} })
	const (
		audit, tmp = "_t7newez-audit", "_t7newez-_tmp"
		orphan     = "_t1testz-audit" // Its tenant is deleted.
		lookalike  = "@contest/app"
	)
	all := []string{audit, tmp, orphan, lookalike, "load-test", "_tmp1"}
	for pattern, want := range map[string][]string{
		"*": all, "*audit": {audit, orphan}, "*test*": {lookalike, "load-test"}, "*@*": {lookalike}, "?contest*": {lookalike},
		"*-audit": nil, "*z*": nil, "aud*": nil, "?udit": nil, "_*": {"_tmp1"}, "_tmp*": {"_tmp1"},
		"@*/audit": {audit}, "@con*": {audit, tmp}, "@contest/*": {lookalike}, // The last one was written @@contest/*.
		"_t*-audit": {audit, orphan}, "_t7newez-au*": {audit}, "_t7newez-*z*": nil,
	} {
		got := matching(tenants, slices.Clone(all), []string{pattern}, func(name string) string { return name })
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", pattern, got, want)
		}
	}
}

func TestSuggestionsStayWithinATenant(t *testing.T) {
	topics := []string{"a", "orders", "_t4k3x9q-prices"}
	for name, want := range map[string]string{
		"ordres": "orders", "ORDERS": "orders", "b": "", "price": "", "_t4k3x9q-price": "_t4k3x9q-prices", "_t4k3x9q-order": "",
	} {
		if got := nearestTopic(name, topics); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
