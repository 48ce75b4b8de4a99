package kafkaadmin

import (
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
)

func TestAListIsNotTakenForOneExpression(t *testing.T) {
	for _, c := range []struct {
		key, text string
		refused   bool
	}{
		{"exclude-topics", "salaries,secrets", true},
		{"exclude-topics", "salaries secrets", true},
		{"exclude-topics", "pay.{salaries,bonuses}", true},
		{"exclude-tenants", "acme;globex", true},
		{"exclude-groups", "audit.*, billing", true},
		{"quotas", "alice,bob", true},
		{"acls", "User:CN=a,OU=b,User:c", true},
		{"topics", "salaries|secrets", false},
		{"topics", "[a-z]{2,8}[^, ]*", false},
		{"groups", "night shift", false},
		{"groups", `a\,b|c[,]d`, false},
		{"acls", "User:CN=app,OU=.*", false},
	} {
		err := SetLinkSetting(&mirror.Link{}, c.key, []string{"first", c.text}, time.Time{})
		if (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "not a list") {
			t.Errorf("%+v: got the error %v", c, err)
		}
	}
}
