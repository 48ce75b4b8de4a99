package kafkaadmin

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
)

func TestQuotasAndDenialsForNobodyAreRefused(t *testing.T) {
	names := NameCheck{users: lists.Group([]string{"billing-app", "odd*"}, skeleton)}
	outcome := func(o Objection) string {
		switch {
		case o.Refusal != nil:
			return "refused"
		case o.Warning != nil:
			return "warned"
		}
		return "accepted"
	}
	rule := func(principal string, permission kmsg.ACLPermissionType) string {
		return outcome(names.ACL(ACL{Principal: principal, Permission: permission, ResourceName: "t"}))
	}
	for user, want := range map[string]struct{ quota, denial, grant string }{
		"shop":                 {"accepted", "accepted", "accepted"},
		"odd*":                 {"accepted", "accepted", "accepted"},
		"CN=*.example.com,O=A": {"accepted", "accepted", "accepted"},
		"@acme/*":              {"accepted", "accepted", "accepted"},
		"_t0abcde-*":           {"accepted", "accepted", "accepted"},
		"Billing_App":          {"warned", "warned", "warned"},
		"*":                    {"refused", "accepted", "accepted"},
		"User:shop":            {"refused", "refused", "warned"},
		"@acme/User:shop":      {"refused", "refused", "warned"},
		"_t0abcde-User:shop":   {"refused", "refused", "warned"},
		"Group:ops":            {"refused", "accepted", "accepted"},
		"shop*":                {"refused", "refused", "warned"},
		"_t0abcde-shop*":       {"refused", "refused", "warned"},
		"alice,bob":            {"refused", "refused", "warned"},
		"shop ":                {"refused", "refused", "warned"},
	} {
		got := want
		got.quota = outcome(names.Quota(QuotaEntity{"user": &user}))
		got.denial = rule(userType+user, kmsg.ACLPermissionTypeDeny)
		got.grant = rule(userType+user, kmsg.ACLPermissionTypeAllow)
		if got != want {
			t.Errorf("user %q: got %+v, want %+v", user, got, want)
		}
	}
	for id, want := range map[string]string{"app": "accepted", "@acme/*": "accepted", "*": "refused", "app-*": "refused"} {
		if got := outcome(names.Quota(QuotaEntity{"client-id": &id})); got != want {
			t.Errorf("client id %q: got %s, want %s", id, got, want)
		}
	}
	for host, want := range map[string]string{"::1": "accepted", "10.0.0.0/8": "accepted", "10.0.0.0/33": "refused", "10.0.0.0/255.0.0.0": "refused"} {
		if got := outcome(names.ACL(ACL{Principal: "User:a", Host: host})); got != want {
			t.Errorf("host %q: got %s, want %s", host, got, want)
		}
	}
	for principal, want := range map[string]string{
		"Group:ops": "accepted", "Group:ops*": "refused", "Group:*": "refused", "User:": "refused", "user:a": "refused",
		"Users:a": "refused", "Role:*": "refused", "system:serviceaccount:shop": "refused", "User:system:serviceaccount:shop": "accepted",
	} {
		if got := rule(principal, kmsg.ACLPermissionTypeDeny); got != want {
			t.Errorf("a denial for %q: got %s, want %s", principal, got, want)
		}
	}
}

func TestADenialNeedsAnOperationOfItsResource(t *testing.T) {
	deny := func(op kmsg.ACLOperation, group string) ACL {
		return ACL{Principal: "User:a", Permission: kmsg.ACLPermissionTypeDeny, Operation: op, ResourceType: kmsg.ACLResourceTypeGroup, ResourceName: group}
	}
	write := deny(kmsg.ACLOperationWrite, "g")
	grant := write
	grant.Permission = kmsg.ACLPermissionTypeAllow
	for name, row := range map[string]struct {
		rules   []ACL
		refused bool
	}{
		"alone":                   {[]ACL{write}, true},
		"beside one that stops":   {[]ACL{write, deny(kmsg.ACLOperationRead, "g")}, false},
		"beside another group's":  {[]ACL{write, deny(kmsg.ACLOperationRead, "h")}, true},
		"beside another idle one": {[]ACL{write, deny(kmsg.ACLOperationCreate, "g")}, true},
		"all":                     {[]ACL{deny(kmsg.ACLOperationAll, "g")}, false},
		"a grant":                 {[]ACL{grant}, false},
	} {
		if got := (NameCheck{}).ACL(row.rules[0], row.rules...).Refusal; (got != nil) != row.refused {
			t.Errorf("%s: got %v, want refused=%v", name, got, row.refused)
		}
	}
}
