package tenant

import (
	"math/rand/v2"
	"testing"

	"chancery.example/chancery.git/services/kafka/principal"
)

func TestPrefixOf(t *testing.T) {
	drawn := NewPrefix(rand.IntN)
	for name, want := range map[string]Prefix{
		drawn.Add("x"): drawn, "_t1abcde-": "_t1abcde-", "": "", "_testing-x": "", "_t1abCde-x": "", "_t1abcdef-x": "", "_t1abcde": "",
	} {
		if got := PrefixOf(name); got != want {
			t.Errorf("PrefixOf(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestChoose(t *testing.T) {
	s := (*Set)(nil).With(map[string]map[string]string{
		"a": {PrefixKey: "_t1aaaaa-", "listeners": "a", "server.names": "a.example"},
		"b": {PrefixKey: "_t2bbbbb-", "listeners": "B", "server.names": "b.example", "principals": "User:bob"},
	})
	for _, c := range []struct{ listener, serverName, user, want string }{
		{"A", "", "User:ANONYMOUS", "a"},
		{"A", "b.example", "User:eve", "a"},
		{"A", "", "User:bob", "refused"},
		{"A", "", "User:_t2bbbbb-x", "refused"},
		{"B", "", "User:eve", "refused"},
		{"B", "", "User:_t2bbbbb-x", "b"},
		{"S", "A.example", "User:ANONYMOUS", "a"},
		{"S", "a.example", "User:eve", "refused"},
		{"S", "b.example", "User:ANONYMOUS", "refused"},
		{"S", "b.example", "User:bob", "b"},
		{"S", "", "User:bob", "b"},
		{"S", "", "User:_t1aaaaa-x", "a"},
		{"S", "", "User:_t3ccccc-x", "refused"},
		{"S", "c.example", "User:eve", "none"},
	} {
		got := "none"
		if chosen, err := s.Choose(c.listener, c.serverName, c.user); err != nil {
			got = "refused"
		} else if chosen != nil {
			got = chosen.Name
		}
		if got != c.want {
			t.Errorf("%s on %s as %q: got %s, want %s", c.user, c.listener, c.serverName, got, c.want)
		}
	}
	if got := s.With(map[string]map[string]string{"a": nil, "b": nil}); got != nil {
		t.Errorf("got %v after the last deletion, want nil", got)
	}
}

func TestNoTenantCostsNoAllocation(t *testing.T) {
	var none Prefix
	var set *Set
	var groups principal.Groups
	name := "User:a name that is too long for a buffer on the stack"
	if got := testing.AllocsPerRun(10, func() {
		name = none.CutFromText(none.AddToPrincipal(none.Cut(none.Add(name))))
		set.IsSuperUser(name, groups)
	}); got != 0 {
		t.Errorf("got %v allocations, want 0", got)
	}
}

func TestGroupsAreSuperUsersOfTheirOwnTenant(t *testing.T) {
	s := (*Set)(nil).With(map[string]map[string]string{
		"a": {PrefixKey: "_t1aaaaa-", SuperUsersKey: "User:root;Group:ops"},
		"b": {PrefixKey: "_t2bbbbb-"},
	})
	for _, c := range []struct {
		user, group string
		want        bool
	}{
		{"User:_t1aaaaa-root", "dev", true},
		{"User:_t1aaaaa-eve", "ops", true},
		{"User:_t1aaaaa-ops", "root", false},
		{"User:_t2bbbbb-eve", "ops", false},
		{"User:eve", "ops", false},
	} {
		if got := s.IsSuperUser(c.user, principal.NewGroups(c.group)); got != c.want {
			t.Errorf("%s in %s: got %t, want %t", c.user, c.group, got, c.want)
		}
	}
	for _, configs := range []map[string]string{{"principals": "Group:ops"}, {SuperUsersKey: "Group:*"}, {SuperUsersKey: "Group:a,Group:b"}} {
		if _, err := Parse("a", configs); err == nil {
			t.Errorf("%v was accepted, want an error", configs)
		}
	}
}
