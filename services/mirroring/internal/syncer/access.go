package syncer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// The versions of requests to the controller.
const (
	aclsVersion   = 3
	quotasVersion = 1
)

// everything is the name under which a source is skipped that gives no ACLs or quotas at all.
const everything = "*"

// followAccess lets ACLs and quotas follow.
func (w *worker) followAccess(ctx context.Context) error {
	if w.mirrors.Over() {
		return nil
	}
	acls, aclErr := w.followACLs(ctx)
	quotas, quotaErr := w.followQuotas(ctx)
	w.status.skip(report.SkippedACL, acls.Skipped)
	w.status.skip(report.SkippedQuota, quotas.Skipped)
	users := slices.Compact(slices.Sorted(slices.Values(slices.Concat(sortedKeys(acls.Users), sortedKeys(quotas.Users)))))
	// Only gateways have the logins. They take out the users who have one.
	w.status.update(func(row *report.MirrorLink) { row.UsersWithoutLogin = users })
	return errors.Join(aclErr, quotaErr)
}

// access returns the input of a plan. After a cancellation the selection is wrong, but nothing can be carried out either.
func (w *worker) access(ctx context.Context, selection mirror.Selection) (plan.Access, error) {
	matcher, err := selection.Compile()
	return plan.Access{Image: w.home.Metadata.Image(), Link: w.link, Mirrors: w.mirrors, Selects: func(name string) bool {
		selected, _ := matcher.Selects(ctx, name)
		return selected
	}}, err
}

func unreadable(err error) plan.Ledger {
	return plan.Ledger{Skipped: reasons{everything: "they cannot be read: " + err.Error()}}
}

func (w *worker) followACLs(ctx context.Context) (plan.Ledger, error) {
	var source []acl.Binding
	var err error
	if len(w.link.ACLs.Include) > 0 {
		if source, err = w.remote.acls(ctx, kmsg.ACLResourceTypeAny); err != nil {
			return unreadable(err), nil
		}
	}
	access, err := w.access(ctx, w.link.ACLs)
	if err != nil {
		return plan.Ledger{}, err
	}
	p := access.ACLs(source)
	if err := w.home.remember(ctx, w.link, p.Remember); err != nil {
		return p.Ledger, err
	}
	// In this order, nobody has more rights on the way than before or after. That is also why a refusal ends the work.
	for _, step := range []struct {
		create     bool
		permission kmsg.ACLPermissionType
	}{{true, acl.Deny}, {false, acl.Allow}, {true, acl.Allow}, {false, acl.Deny}} {
		bindings := p.Delete
		if step.create {
			bindings = p.Create
		}
		bindings = slices.DeleteFunc(slices.Clone(bindings), func(b acl.Binding) bool { return b.Permission != step.permission })
		refused, err := w.home.changeACLs(ctx, step.create, bindings)
		for b, why := range refused {
			b.Principal = w.link.Prefix.CutFromPrincipal(b.Principal)
			p.Skipped[plan.ACLName(b)] = errcode.Text(why)
		}
		if err != nil || len(refused) > 0 && !step.create {
			return p.Ledger, err
		}
		if len(refused) > 0 && step.permission == acl.Deny {
			p.Skipped[everything] = "no ACL follows while one that denies is refused"
			return p.Ledger, nil
		}
	}
	return p.Ledger, w.home.remember(ctx, w.link, p.Settle)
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

// quotas returns the source's quotas. Kafka answers from 2.6 on.
func (r remote) quotas(ctx context.Context) (map[plan.Quota]float64, error) {
	resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, r)
	if err != nil {
		return nil, err
	}
	quotas := map[plan.Quota]float64{}
	for _, e := range resp.Entries {
		var parts []metarecord.QuotaEntity
		for _, part := range e.Entity {
			parts = append(parts, metarecord.QuotaEntity{Type: part.Type, Name: part.Name})
		}
		entity, err := metadata.QuotaEntityOf(parts)
		if err != nil {
			continue // It is of a type that only the source knows.
		}
		for _, v := range e.Values {
			quotas[plan.Quota{Entity: entity, Key: v.Key}] = v.Value
		}
	}
	return quotas, refusal(resp.ErrorCode, resp.ErrorMessage)
}

func (w *worker) followQuotas(ctx context.Context) (plan.Ledger, error) {
	var source map[plan.Quota]float64
	var err error
	if len(w.link.Quotas.Include) > 0 {
		if source, err = w.remote.quotas(ctx); err != nil {
			return unreadable(err), nil
		}
	}
	access, err := w.access(ctx, w.link.Quotas)
	if err != nil {
		return plan.Ledger{}, err
	}
	p := access.Quotas(source)
	if err := w.home.remember(ctx, w.link, p.Remember); err != nil {
		return p.Ledger, err
	}
	// A request may name an entity only once, and one key that is refused would take the others with it.
	byKey := map[string][]plan.Quota{}
	for _, q := range slices.Concat(slices.Collect(maps.Keys(p.Set)), p.Remove) {
		byKey[q.Key] = append(byKey[q.Key], q)
	}
	for _, quotas := range byKey {
		for some := range slices.Chunk(quotas, itemsPerRequest) {
			if err := w.alterQuotas(ctx, &p, some); err != nil {
				return p.Ledger, err
			}
		}
	}
	return p.Ledger, w.home.remember(ctx, w.link, p.Settle)
}

// alterQuotas carries out a part of a plan, and notes in it what is refused.
func (w *worker) alterQuotas(ctx context.Context, p *plan.QuotaPlan, quotas []plan.Quota) error {
	req := &kmsg.AlterClientQuotasRequest{Version: quotasVersion}
	for _, q := range quotas {
		value, set := p.Set[q]
		entry := kmsg.AlterClientQuotasRequestEntry{Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: q.Key, Value: value, Remove: !set}}}
		for _, part := range q.Entity.Parts() {
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: part.Type, Name: part.Name})
		}
		req.Entries = append(req.Entries, entry)
	}
	resp, err := askController[*kmsg.AlterClientQuotasResponse](ctx, w.home, req)
	if err != nil {
		return err
	}
	if len(resp.Entries) != len(quotas) {
		return fmt.Errorf("the controller has answered for %d of %d quotas", len(resp.Entries), len(quotas))
	}
	for i, e := range resp.Entries {
		if refused := refusal(e.ErrorCode, e.ErrorMessage); refused != nil {
			p.Skipped[w.link.Prefix.CutFromText(quotas[i].String())] = errcode.Text(refused)
			delete(p.Settle, quotas[i].LedgerKey())
		}
	}
	return nil
}
