package syncer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// The versions of requests to the controller.
const (
	aclsVersion    = 3
	quotasVersion  = 1
	configsVersion = 1
)

// everything is the name under which a source is skipped that gives no ACLs or quotas at all.
const everything = "*"

// accessFollower copies the ACLs, quotas and configs of groups that a link selects. Those of whole tenants are the tenantFollower's.
type accessFollower struct {
	*linkView
	// history and roles are what the last round with configs has learnt from the source.
	history sourceHistory
	roles   plan.Roles
}

// followAccess lets ACLs, quotas and the configs of groups follow. Groups is nil if they were not read in full.
func (f *accessFollower) followAccess(ctx context.Context, groups *groupView) error {
	if !f.hasOwnSelection() {
		return nil
	}
	f.readHistory(ctx)
	if err := f.readRoles(ctx); err != nil {
		return fmt.Errorf("ask whether the source mirrors this cluster: %w", err)
	}
	var passwords map[string]bool
	if len(f.link.ACLs.Include) > 0 || f.link.Prefix != "" {
		passwords = f.remote.users(ctx)
	}
	acls, aclErr := f.followACLs(ctx, passwords)
	if f.mirrors.Standalone().AllEnded() { // The plan has only tidied the ledger.
		return aclErr
	}
	quotas, quotaErr := f.followQuotas(ctx)
	configs, configErr := f.followGroupConfigs(ctx, groups)
	f.status.skip(report.SkippedACL, f.leftOut(acls, f.link.ACLs))
	f.status.skip(report.SkippedQuota, f.leftOut(quotas, f.link.Quotas))
	f.status.skip(report.SkippedGroupConfig, configs.Skipped)
	users := slices.Compact(slices.Sorted(slices.Values(slices.Concat(sortedKeys(acls.Users), sortedKeys(quotas.Users)))))
	// Only gateways have the logins. They take out the users who have one.
	f.status.update(func(row *report.MirrorLink) {
		row.UsersWithoutLogin = users
		row.SourceUsers = nil
		if passwords != nil {
			row.SourceUsers = new(append([]string{}, sortedKeys(passwords)...))
		}
	})
	return errors.Join(aclErr, quotaErr, configErr)
}

// hasOwnSelection reports whether a link is about more than whole tenants.
func (f *accessFollower) hasOwnSelection() bool {
	return !f.link.CopiesTenants() || len(f.link.Topics.Include)+len(f.link.ACLs.Include)+len(f.link.Quotas.Include) > 0
}

// leftOut returns what a plan skips, and in a dry run also what the link does not select.
func (f *accessFollower) leftOut(l plan.LedgerPlan, selection mirror.Selection) reasons {
	switch {
	case !f.home.dry || len(l.Unselected) == 0:
		return l.Skipped
	case len(selection.Include) == 0:
		return reasons{everything: fmt.Sprintf("the source has %d, and the link selects none", len(l.Unselected))}
	}
	return reasons(l.Skipped).all(l.Unselected, "the link does not select it")
}

// planInput returns the input of a plan. After a cancellation the selection is wrong, but nothing can be carried out either.
func (f *accessFollower) planInput(ctx context.Context, selection mirror.Selection) (plan.Access, error) {
	matcher, err := selection.Compile()
	selects := func(name string) bool {
		selected, _ := matcher.Selects(ctx, name)
		return selected
	}
	return plan.Access{
		Taken: f.history.taken, Roles: f.roles, Image: f.home.Metadata.Image(), Link: f.link, Mirrors: f.mirrors.Standalone(), Selects: selects,
	}, err
}

func unreadable(err error) plan.LedgerPlan {
	return plan.LedgerPlan{Skipped: reasons{everything: "they cannot be read: " + err.Error()}}
}

// reads reports whether the source is asked for ACLs or quotas. A dry run also names those that are not selected.
func (f *accessFollower) reads(selection mirror.Selection) bool {
	return len(selection.Include) > 0 || f.home.dry
}

// readHistory asks a source that has ended a mirror of this cluster which settings it copied from here, and which rights it has revoked since.
// This is read before the source's ACLs, so that a right which is revoked and then granted again is found among the ACLs, and stays.
func (f *accessFollower) readHistory(ctx context.Context) {
	var rows []report.Revoked
	rows, _, f.history.err = askChancery(ctx, f.remote, report.Revocations, report.Query{})
	f.history.acls = plan.SourceACLs{Revoked: map[string]bool{}}
	f.history.taken = map[string]string{}
	f.history.running = nil
	for _, row := range rows {
		if row.SourceClusterID != f.home.clusterID() {
			continue
		}
		f.history.acls.TookOver = true
		maps.Copy(f.history.taken, row.Taken)
		if row.OldestMirror != nil {
			f.history.running = append(f.history.running, report.Mirror{Topic: *row.OldestMirror})
		}
		for _, key := range row.ACLs {
			f.history.acls.Revoked[key] = true
		}
	}
}

// readRoles finds out whether this cluster is its source's primary. Nothing follows while that is not known.
func (f *accessFollower) readRoles(ctx context.Context) error {
	rows, _, err := askChancery(ctx, f.remote, report.Mirrors, report.MirrorsQuery{})
	if err != nil {
		return err
	}
	topics, err := f.planInput(ctx, f.link.Topics)
	if err != nil {
		return err
	}
	clusterID := f.home.clusterID()
	theirs := slices.DeleteFunc(rows, func(m report.Mirror) bool { return m.SourceClusterID != clusterID || f.link.TenantOf(m.Name) != "" })
	f.roles = plan.RolesOf(topics.Mirrors, topics.Selects, append(theirs, f.history.running...))
	return nil
}

// sourceHistory is what the source remembers of its time as a mirror of this cluster; see readHistory. No ACL follows while err is set.
type sourceHistory struct {
	acls  plan.SourceACLs
	taken map[string]string
	// running stands for the source's mirrors of this cluster that the link may not describe. They have no names.
	running []report.Mirror
	err     error
}

func (f *accessFollower) readACLs(ctx context.Context) (source plan.SourceACLs, err error) {
	source = f.history.acls
	err = f.history.err
	if err == nil {
		source.Bindings, err = f.remote.acls(ctx, kmsg.ACLResourceTypeAny)
	}
	return source, err
}

func (f *accessFollower) followACLs(ctx context.Context, passwords map[string]bool) (plan.LedgerPlan, error) {
	var source plan.SourceACLs
	var err error
	if f.reads(f.link.ACLs) {
		source, err = f.readACLs(ctx)
		if err != nil && (len(f.link.ACLs.Include) > 0 || errcode.Of(err) != errcode.SecurityDisabled) {
			return unreadable(err), nil
		}
	}
	access, err := f.planInput(ctx, f.link.ACLs)
	if err != nil || (!f.reads(f.link.ACLs) && len(plan.Created(access.Image, f.link)) == 0) {
		return plan.LedgerPlan{}, err
	}
	source.Users = passwords
	p := access.ACLs(source)
	skip := func(b acl.Binding, why string) {
		delete(p.StoreAfter, mirror.ACLKey(b))
		b.Principal = f.link.Prefix.CutFromPrincipal(b.Principal)
		p.Skipped[b.String()] = why
	}
	noteRefused := func(refused map[acl.Binding]error) {
		for b, why := range refused {
			skip(b, errcode.Text(why))
		}
	}
	if f.home.dry {
		noteRefused(f.home.tryACLs(p.Create))
		for _, b := range p.Delete {
			skip(b, "it would be deleted here, as at the source")
		}
		return p.LedgerPlan, nil
	}
	if err := f.home.remember(ctx, f.link, p.StoreBefore); err != nil {
		return p.LedgerPlan, err
	}
	// The order is: create DENYs, delete ALLOWs, create ALLOWs, delete DENYs. So nobody has more rights on the way than before or after. If one
	// of the first two steps is refused in part, the last two, which add rights, are left out.
	refusedSome := false
	for _, step := range []struct {
		create     bool
		permission kmsg.ACLPermissionType
	}{{true, acl.Deny}, {false, acl.Allow}, {true, acl.Allow}, {false, acl.Deny}} {
		if refusedSome && step.create {
			p.Skipped[everything] = "no right is added while a DENY or a revocation is refused"
			return p.LedgerPlan, nil
		}
		bindings := p.Delete
		if step.create {
			bindings = p.Create
		}
		bindings = slices.DeleteFunc(slices.Clone(bindings), func(b acl.Binding) bool { return b.Permission != step.permission })
		for _, b := range bindings {
			if !step.create {
				f.logger.Info("deleting an ACL that the source has revoked, or that is no longer replicated", "acl", b.String())
			}
		}
		refused, err := f.home.changeACLs(ctx, step.create, bindings)
		noteRefused(refused)
		if err != nil {
			return p.LedgerPlan, err
		}
		refusedSome = refusedSome || len(refused) > 0
	}
	return p.LedgerPlan, f.home.remember(ctx, f.link, p.StoreAfter)
}

// changeACLs creates or deletes ACLs, and returns those that are refused.
func (h home) changeACLs(ctx context.Context, create bool, bindings []acl.Binding) (map[acl.Binding]error, error) {
	refused := map[acl.Binding]error{}
	for some := range slices.Chunk(bindings, itemsPerRequest) {
		var refusals []error
		var err error
		if create {
			resp, askErr := askController[*kmsg.CreateACLsResponse](ctx, h, createACLsRequest(some))
			refusals, err = createRefusals(resp, len(some), askErr)
		} else {
			resp, askErr := askController[*kmsg.DeleteACLsResponse](ctx, h, deleteACLsRequest(some))
			refusals, err = deleteRefusals(resp, len(some), askErr)
		}
		if err != nil {
			return refused, err
		}
		for i, why := range refusals {
			if why != nil {
				refused[some[i]] = why
			}
		}
	}
	return refused, nil
}

func createACLsRequest(bindings []acl.Binding) *kmsg.CreateACLsRequest {
	req := &kmsg.CreateACLsRequest{Version: aclsVersion}
	for _, b := range bindings {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: b.Type, ResourceName: b.Name, ResourcePatternType: b.PatternType,
			Principal: b.Principal, Host: b.Host, Operation: b.Operation, PermissionType: b.Permission,
		})
	}
	return req
}

func deleteACLsRequest(bindings []acl.Binding) *kmsg.DeleteACLsRequest {
	req := &kmsg.DeleteACLsRequest{Version: aclsVersion}
	for _, b := range bindings {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType: b.Type, ResourceName: &b.Name, ResourcePatternType: b.PatternType,
			Principal: &b.Principal, Host: &b.Host, Operation: b.Operation, PermissionType: b.Permission,
		})
	}
	return req
}

func createRefusals(resp *kmsg.CreateACLsResponse, count int, err error) (refusals []error, _ error) {
	if err != nil || len(resp.Results) != count {
		return nil, orNoAnswer(err)
	}
	for _, r := range resp.Results {
		refusals = append(refusals, refusal(r.ErrorCode, r.ErrorMessage))
	}
	return refusals, nil
}

func deleteRefusals(resp *kmsg.DeleteACLsResponse, count int, err error) (refusals []error, _ error) {
	if err != nil || len(resp.Results) != count {
		return nil, orNoAnswer(err)
	}
	for _, r := range resp.Results {
		refused := refusal(r.ErrorCode, r.ErrorMessage)
		for _, m := range r.MatchingACLs {
			refused = cmp.Or(refused, refusal(m.ErrorCode, m.ErrorMessage))
		}
		refusals = append(refusals, refused)
	}
	return refusals, nil
}

// acls returns the source's ACLs on a type of resource.
func (r remote) acls(ctx context.Context, on acl.ResourceType) (bindings []acl.Binding, err error) {
	resp, err := (&kmsg.DescribeACLsRequest{
		ResourceType: on, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny,
		PermissionType: kmsg.ACLPermissionTypeAny,
	}).RequestWith(ctx, r)
	if err != nil {
		return nil, err
	}
	for _, resource := range resp.Resources {
		for _, a := range resource.ACLs {
			bindings = append(bindings, acl.Binding{
				Pattern:   acl.Pattern{Type: resource.ResourceType, Name: resource.ResourceName, PatternType: resource.ResourcePatternType},
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.PermissionType,
			})
		}
	}
	return bindings, refusal(resp.ErrorCode, resp.ErrorMessage)
}

// users returns those that have a password at the source; nil if it does not tell.
func (r remote) users(ctx context.Context) map[string]bool {
	resp, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, r)
	if err != nil || resp.ErrorCode != 0 {
		return nil
	}
	names := map[string]bool{}
	for _, u := range resp.Results {
		if u.ErrorCode != 0 {
			return nil
		}
		if tenant.PrefixOf(u.User) == "" {
			names[u.User] = true
		}
	}
	return names
}
