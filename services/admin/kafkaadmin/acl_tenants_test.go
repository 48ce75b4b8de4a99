package kafkaadmin

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/tenantname"
)

func TestWithinTenant(t *testing.T) {
	const (
		member, outsider  = "User:_t0aaaaa-bob", "User:bob"
		topic, user       = kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeUser
		literal, prefixed = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	)
	for _, c := range []struct {
		principal            string
		kind                 kmsg.ACLResourceType
		name, wantName       string
		pattern, wantPattern kmsg.ACLResourcePatternType
		matchable            bool
	}{
		{member, topic, "orders", "orders", literal, literal, true},
		{member, topic, "_t0aaaaa-orders", "orders", literal, literal, true},
		{member, topic, "_t0aaaaa-or", "or", prefixed, prefixed, true},
		{member, topic, "_t0aaaaa-*", "*", literal, literal, true},
		{member, topic, "_t0aaaaa-", "*", prefixed, literal, true},
		{member, topic, "_t0aaaaa-", "_t0aaaaa-", literal, literal, false},
		{member, topic, "_t0bbbbb-orders", "_t0bbbbb-orders", literal, literal, false},
		{member, user, "User:_t0aaaaa-eve", "User:eve", literal, literal, true},
		{outsider, topic, "_t0aaaaa-orders", "_t0aaaaa-orders", literal, literal, true},
	} {
		got := ACL{Principal: c.principal, ResourceType: c.kind, ResourceName: c.name, Pattern: c.pattern}.WithinTenant()
		if err := tenantname.CheckACL(got.Binding()); got.ResourceName != c.wantName || got.Pattern != c.wantPattern || (err == nil) != c.matchable {
			t.Errorf("%+v: got %+v and %v", c, got, err)
		}
	}
}
