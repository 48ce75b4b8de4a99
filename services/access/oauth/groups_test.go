package oauth

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/configdef"
)

func TestGroups(t *testing.T) {
	for _, c := range []struct{ claim, delimiter, token, want string }{
		{"", ",", `{"groups":["a"],"":["a"]}`, ""},
		{"groups", ",", `{}`, ""},
		{"groups", ",", `{"groups":["b","a,c","b",""]}`, "a,c|b"},
		{"groups", ",", `{"groups":"b, a,"}`, "a|b"},
		{"scope", " ", `{"scope":"b  a"}`, "a|b"},
		{"https://example.com/groups", ",", `{"https://example.com/groups":["a"]}`, "a"},
		{"realm_access.roles", ",", `{"realm_access":{"roles":["a"]}}`, "a"},
		{"$.realm_access.roles[*]", ",", `{"realm_access":{"roles":["a"]}}`, "a"},
		{"$.access['my.app'].roles", ",", `{"access":{"my.app":{"roles":["a"]}}}`, "a"},
		{"$..roles", ",", `{}`, "error: expected a claim's name"},
		{"$.a[?(@.b)]", ",", `{}`, "error: expected a claim's name"},
		{"groups", ",", `{"groups":["a",1]}`, "error: not a string"},
		{"groups", ",", `{"groups":{"a":true}}`, "error: not a string"},
		{"groups", ",", `{"groups":["a\nadmins"]}`, "error: control characters"},
		{"groups", ",", `{"hasgroups":true}`, "error: too many groups"},
		{"$.groups", ",", `{"hasgroups":"true","groups":[]}`, "error: too many groups"},
		{"groups", ",", `{"hasgroups":false}`, ""},
		{"", ",", `{"hasgroups":true}`, ""},
		{"roles", ",", `{"hasgroups":true,"roles":["a"]}`, "a"},
		{"roles", ",", `{"_claim_names":{"groups":"src1"}}`, "error: too many groups"},
		{"https://example.com/groups", ",", `{"_claim_names":{"https://example.com/groups":"src1"}}`, "error: too many groups"},
		{"groups", ",", `{"_claim_names":{"groups":"src1"}}`, "error: too many groups"},
		{"groups", ",", `{"groups":["` + strings.Repeat("a", maxGroupsBytes) + `"]}`, "error: expected at most"},
	} {
		var claims map[string]any
		if err := json.Unmarshal([]byte(c.token), &claims); err != nil {
			t.Fatal(err)
		}
		claim, err := newGroupsClaim(configdef.NewNode(map[string]string{
			"sasl.oauthbearer.groups.claim.name": c.claim, "sasl.oauthbearer.groups.claim.delimiter": c.delimiter,
		}))
		var got string
		if err == nil {
			groups, readErr := claim.read(claims)
			got = strings.Join(slices.Collect(groups.All()), "|")
			err = readErr
		}
		if cause, fails := strings.CutPrefix(c.want, "error: "); fails != (err != nil) || fails && !strings.Contains(err.Error(), cause) ||
			!fails && got != c.want {
			t.Errorf("%s in %.80s: got %q, %v; want %s", c.claim, c.token, got, err, c.want)
		}
	}
}
