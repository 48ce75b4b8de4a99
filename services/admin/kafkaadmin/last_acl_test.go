package kafkaadmin

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/acl"
)

func TestWhichDeletionLeavesAResourceWithoutRules(t *testing.T) {
	// rules parses words such as alice:orders. A name that ends in a dot is a prefix, and a user with a minus is denied.
	rules := func(text string) (all []ACL) {
		for word := range strings.FieldsSeq(text) {
			user, topic, _ := strings.Cut(word, ":")
			r := ACL{Principal(strings.TrimPrefix(user, "-")), "*", acl.Allow, acl.Read, acl.Topic, topic, acl.Literal}
			if strings.HasPrefix(user, "-") {
				r.Permission = acl.Deny
			}
			if strings.HasSuffix(topic, ".") {
				r.Pattern = acl.Prefixed
			}
			all = append(all, r)
		}
		return all
	}
	for _, c := range []struct {
		deleted, others, added string
		opens                  bool
	}{
		{"alice:orders", "bob:other", "", true},
		{"alice:orders bob:orders", "", "", true},
		{"alice:shop.", "bob:shop.orders bob:shop.eu.", "", true},
		{"alice:*", "bob:shop.", "", true},
		{"_t1aaaaa-alice:orders", "bob:orders _t2bbbbb-bob:*", "", true},
		{"_t1aaaaa-alice:orders", "_t1aaaaa-bob:orders", "", false},
		{"alice:orders", "bob:orders", "", false},
		{"alice:orders", "*:orders", "", false},
		{"alice:orders", "", "-alice:orders", false},
		{"alice:shop.eu.", "bob:shop.", "", false},
		{"alice:shop.", "bob:*", "", false},
		{"-alice:orders", "", "", false},
	} {
		if got := lastPermissions(rules(c.deleted+" "+c.others), rules(c.deleted), rules(c.added)); (len(got) > 0) != c.opens {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
