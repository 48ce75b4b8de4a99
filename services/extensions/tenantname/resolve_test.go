package tenantname

import (
	"testing"

	"chancery.example/chancery.git/services/kafka/tenant"
)

const acme = "_t0aaaaa-"

func resolvers() (operator, inside Resolver) {
	tenants := new(tenant.Set).With(map[string]map[string]string{"acme": {"prefix": acme}, "globex": {"prefix": "_t0bbbbb-"}})
	return ForOperator(tenants), Resolver{Inside: tenants.Named("acme")}
}

func TestResolve(t *testing.T) {
	const same, refused = "same", "refused"
	operator, inside := resolvers()
	for _, c := range []struct {
		kind                      Kind
		written, operator, inside string
	}{
		{User, "", same, same},
		{User, "bob@acme/x", same, same},
		{User, "@Acme Inc/x", same, same},
		{User, "@acme/bob", acme + "bob", "bob"},
		{User, acme + "bob", same, "bob"},
		{User, "@@acme/bob", "@acme/bob", "@acme/bob"},
		{User, "@globex/bob", "_t0bbbbb-bob", refused},
		{User, "_t0bbbbb-bob", same, same},
		{User, "@acem/bob", refused, refused},
		{User, "@@acem/bob", "@acem/bob", "@acem/bob"},
		{Topic, "@acme/orders", acme + "orders", "orders"},
		{Topic, "@acem/orders", refused, refused},
		{Other, "@acme/app", acme + "app", same},
		{Other, "@scope/app", same, same},
		{Other, "@@scope/app", same, same},
	} {
		wants := []string{c.operator, c.inside, same, same}
		for i, r := range []Resolver{operator, inside, ForOperator(nil), operator.Keeping(func(string) bool { return true })} {
			got, err := r.Resolve(c.kind, c.written)
			if err != nil {
				got = refused
			} else if got == c.written {
				got = same
			}
			if got != wants[i] {
				t.Errorf("%q with resolver %d: got %q, want %q", c.written, i, got, wants[i])
			}
		}
	}
}

func FuzzEscapedNamesStayAsTheyAre(f *testing.F) {
	for _, name := range []string{"", "@", "@/", "@acme/", "@acme/a", "@@acme/a", "@scope/a", "@@@scope/a", acme + "@acme/a"} {
		f.Add(name)
	}
	operator, _ := resolvers()
	f.Fuzz(func(t *testing.T, name string) {
		for _, r := range []Resolver{{}, operator, {Inside: &tenant.Tenant{Name: "acme"}}} {
			for _, kind := range []Kind{Other, User, Topic} {
				if got, err := r.Resolve(kind, r.Escape(kind, name)); got != name || err != nil {
					t.Errorf("%q of kind %d: got %q and %v", name, kind, got, err)
				}
			}
		}
	})
}
