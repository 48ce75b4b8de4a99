package session

import (
	"slices"
	"testing"

	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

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
		got := Matching(tenants, slices.Clone(all), []string{pattern}, func(name string) string { return name })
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
