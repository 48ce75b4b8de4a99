package tenantname

import (
	"fmt"
	"testing"

	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestShow(t *testing.T) {
	asked := 0
	tenants := NewTenants(func() map[string]tenant.Prefix {
		asked++
		return map[string]tenant.Prefix{"acme": acme}
	})
	if Name("my_topic@home").Show(tenants) != "my_topic@home" || asked != 0 {
		t.Errorf("the tenants were listed %d times for a name that is no tenant's", asked)
	}
	operator, _ := resolvers()
	for stored, shown := range map[string]string{
		acme + "orders": "@acme/orders", acme + acme + "a": "@acme/" + acme + "a", acme + "@acme/a": "@acme/@acme/a", "@acme/a": "@@acme/a",
		"@other/a": "@other/a", "_t0gonee-a": "_t0gonee-a", "copy of " + acme + "a": "copy of " + acme + "a",
	} {
		got := Name(stored).Show(tenants)
		if back, _ := operator.Resolve(Other, got); got != shown || back != stored {
			t.Errorf("%s is shown as %s, which means %s; want %s", stored, got, back, shown)
		}
	}
	for want, value := range map[string]Shower{
		"User:@acme/bob":                           Principal("User:" + acme + "bob"),
		"@acme/a,b":                                Join[Name]([]string{acme + "a", "b"}, ","),
		`"@acme/a" has the value _t0aaaaa-b`:       Textf("%q has the value %s", Name(acme+"a"), acme+"b"),
		"'@acme/a' in /data/_t0aaaaa-a-0, @acme/b": Message("'" + acme + "a' in /data/" + acme + "a-0, @acme/b"),
	} {
		if got := value.Show(tenants); got != want || fmt.Sprint(value) != value.Show(nil) {
			t.Errorf("got %q, and %q without tenants; want %q, and the stored names", got, value, want)
		}
	}
}
