package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// CheckOpening refuses to delete the last permission on a resource while allow.everyone.if.no.acl.found is true, because everybody
// would get all permissions on it. Added are the rules that come with the deletion.
func (a *Admin) CheckOpening(ctx context.Context, deleted, added []ACL) error {
	if !slices.ContainsFunc(deleted, func(r ACL) bool { return r.Permission == acl.Allow }) || !a.allowsEveryone(ctx) {
		return nil
	}
	existing, err := a.ACLs(ctx)
	if err == nil && slices.ContainsFunc(deleted, func(r ACL) bool { return tenant.PrefixOfPrincipal(r.Principal) != "" }) {
		var ofTenants []ACL
		ofTenants, err = a.TenantACLs(ctx, "", ACL{})
		existing = append(existing, ofTenants...)
	}
	if err != nil {
		return fmt.Errorf("find the ACLs that would remain: %w", err)
	}
	for _, r := range lastPermissions(existing, deleted, added) {
		if !a.isOnMissingTopic(ctx, r) {
			return fmt.Errorf("%s %q would have no ACL left, so allow.everyone.if.no.acl.found would let everybody do everything with it; "+
				"first add another ACL for it, such as a denial, or open it with 'chancery acls delete --force'", Word(r.ResourceType), r.ResourceName)
		}
	}
	return nil
}

func (a *Admin) allowsEveryone(ctx context.Context) bool {
	settings, _ := report.Settings.Get(ctx, a.client, report.SettingsQuery{ACLDefault: true}) // Kafka has no such report, and refuses nothing either.
	return slices.ContainsFunc(settings.Rows, func(s report.Setting) bool { return s.Name == report.AllowEveryone && s.Value == "true" })
}

// isOnMissingTopic lets the rules of a deleted topic be cleaned up.
func (a *Admin) isOnMissingTopic(ctx context.Context, r ACL) bool {
	if r.ResourceType != acl.Topic || r.Pattern != acl.Literal || r.ResourceName == acl.Wildcard {
		return false
	}
	_, err := a.Topics(ctx, tenant.PrefixOfPrincipal(r.Principal).Add(r.ResourceName))
	return errors.Is(err, kerr.UnknownTopicOrPartition)
}

// lastPermissions returns the deleted permissions that leave some resource without any rule.
func lastPermissions(existing, deleted, added []ACL) []ACL {
	isDeleted := map[ACL]bool{}
	for _, r := range deleted {
		isDeleted[r] = true
	}
	var left *acl.Index
	for _, r := range slices.Concat(lists.Filter(existing, func(r ACL) bool { return !isDeleted[r] }), added) {
		left = left.With(r.Binding())
	}
	return lists.Filter(deleted, func(r ACL) bool {
		const unnamed = "\x00" // No rule names this user, nor a resource that ends so.
		name := r.ResourceName
		if r.Pattern == acl.Prefixed || name == acl.Wildcard {
			name += unnamed
		}
		stranger := acl.NewSubject(tenant.PrefixOfPrincipal(r.Principal).AddToPrincipal(userType+unnamed), "", true)
		d := left.Authorize(&stranger, r.Operation, r.ResourceType, name)
		return r.Permission == acl.Allow && d.Allowed && d.By == nil
	})
}
