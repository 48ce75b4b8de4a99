package console

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func acls(r *request) (*page, error) {
	all, err := r.searchedACLs()
	disabled := errors.Is(err, kerr.SecurityDisabled)
	if err != nil && !disabled {
		return nil, err
	}
	rows := matching(r, all, func(a kafkaadmin.ACL) string {
		return r.spellings(tenantname.Textf("%v %s %s", a, tenantname.Principal(a.Principal), a.Resource()))
	})
	kafkaadmin.SortACLsAsShown(r.tenants, rows)
	return &page{Template: "acls", Title: "ACLs", Data: fields{
		"Disabled": disabled, "Count": len(all), "Table": paginate(r, rows, nil), "MayEdit": !disabled && r.clusterRights().Alter,
		"OmitsTenants": !disabled && r.FormValue("user") == "" && r.admin.HasTenantACLs(r.Context()),
	}}, nil
}

// searchedACLs returns the user's own rules. The operator also gets those of a tenant that the search names.
func (r *request) searchedACLs() ([]kafkaadmin.ACL, error) {
	if user := r.FormValue("user"); user != "" {
		everyone := tenant.PrefixOf(user).Add("*")
		return r.admin.ACLs(r.Context(), kafkaadmin.ACL{Principal: "User:" + user}, kafkaadmin.ACL{Principal: "User:" + everyone})
	}
	all, err := r.admin.ACLs(r.Context())
	if err != nil || r.tenant != "" {
		return all, err
	}
	for _, word := range lists.Distinct(strings.Fields(r.search())) {
		var more []kafkaadmin.ACL
		principal := kafkaadmin.Principal(word)
		_, name, _ := strings.Cut(principal, ":")
		if owner := tenantname.TenantIn(name); owner != "" {
			more, err = r.admin.TenantACLs(r.Context(), owner, kafkaadmin.ACL{})
		} else if tenant.PrefixOf(name) != "" {
			more, err = r.admin.ACLs(r.Context(), kafkaadmin.ACL{Principal: principal})
		}
		if err != nil && errcode.Of(err) != errcode.ResourceNotFound {
			return nil, err
		}
		if len(more) > 0 { // A rule must have all words, so it cannot be another tenant's.
			return append(all, more...), nil
		}
	}
	return all, nil
}

// aclsPath returns the address of a list that has a rule.
func (r *request) aclsPath(rule kafkaadmin.ACL) string {
	if tenant.PrefixOfPrincipal(rule.Principal) == "" {
		return "/acls"
	}
	return "/acls?q=" + url.QueryEscape(tenantname.Principal(rule.Principal).Show(r.tenants))
}

// ruleParam names a rule in a URL, since rules have no ids.
func ruleParam(rule kafkaadmin.ACL) (string, error) {
	text, err := json.Marshal(rule)
	return string(text), err
}

// namedRule returns the rule in the URL only if exactly that one exists, because Kafka would take a part of a rule for a filter.
func (r *request) namedRule() (rule kafkaadmin.ACL, _ error) {
	if err := json.Unmarshal([]byte(r.URL.Query().Get("rule")), &rule); err != nil {
		return rule, badInput("The address specifies no ACL. Choose one from the list.")
	}
	found, err := r.admin.ACLs(r.Context(), rule)
	if err == nil && !slices.Contains(found, rule) {
		err = refuse(http.StatusNotFound, "There is no such ACL; it may have been changed or deleted.")
	}
	return rule, err
}

func describeRule(rule kafkaadmin.ACL, operations ...kmsg.ACLOperation) tenantname.Text {
	names := strings.Join(lists.Map(operations, func(op kmsg.ACLOperation) string { return kafkaadmin.Word(op) }), ", ")
	return tenantname.Textf("%s %s to %s on %s %s (%s) from host %s", kafkaadmin.Word(rule.Permission), tenantname.Principal(rule.Principal), names,
		kafkaadmin.Word(rule.ResourceType), rule.Resource(), kafkaadmin.Word(rule.Pattern), rule.Host)
}

// postedRules returns a rule for each of the form's operations.
func (r *request) postedRules() (rules []kafkaadmin.ACL, operations []kmsg.ACLOperation, err error) {
	field := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	// A group's name may begin or end with a space.
	rule := kafkaadmin.ACL{Principal: kafkaadmin.Principal(field("principal")), Host: cmp.Or(field("host"), "*"), ResourceName: r.PostFormValue("name")}
	var errs [3]error
	rule.Permission, errs[0] = kmsg.ParseACLPermissionType(field("permission"))
	rule.ResourceType, errs[1] = kmsg.ParseACLResourceType(field("resource"))
	rule.Pattern, errs[2] = kmsg.ParseACLResourcePatternType(field("pattern"))
	if rule.ResourceType == kmsg.ACLResourceTypeCluster {
		if rule.Pattern == kmsg.ACLResourcePatternTypePrefixed || !slices.Contains([]string{"", acl.Wildcard, acl.ClusterName}, field("name")) {
			return nil, nil, badInput("An ACL on the cluster covers all of it, and has no name or prefix. Clear the name and choose literal, or choose another resource.")
		}
		rule.ResourceName = acl.ClusterName
		rule.Pattern = kmsg.ACLResourcePatternTypeLiteral
	}
	rule, err = rule.Resolved(r.resolve)
	if err != nil {
		return nil, nil, asBadInput(err)
	}
	if err := errors.Join(errs[:]...); err != nil {
		return nil, nil, badInput("%v.", err)
	}
	if field("principal") == "" || rule.ResourceName == "" {
		return nil, nil, badInput("Name a principal and a resource; * stands for all.")
	}
	operations = kafkaadmin.RoleOperations(rule.ResourceType, r.PostForm.Has("producer"), r.PostForm.Has("consumer"))
	for _, name := range r.PostForm["operation"] {
		op, err := kmsg.ParseACLOperation(name)
		if err != nil {
			return nil, nil, badInput("There is no operation %.40q.", name)
		}
		operations = append(operations, op)
	}
	operations = lists.Distinct(operations)
	if len(operations) == 0 {
		return nil, nil, badInput("Choose an operation, or a role that applies to a %s.", kafkaadmin.Word(rule.ResourceType))
	}
	for _, rule.Operation = range operations {
		rules = append(rules, rule)
	}
	return rules, operations, nil
}

func (r *request) ruleFields(rule kafkaadmin.ACL) (url.Values, error) {
	principal, err := tenantname.Func(r.editable).Principal(rule.Principal)
	if err != nil {
		return nil, err
	}
	name, err := tenantname.Func(r.editable).Resource(rule.ResourceType, rule.ResourceName)
	return url.Values{
		"principal": {principal}, "permission": {kafkaadmin.Word(rule.Permission)},
		"operation": {kafkaadmin.Word(rule.Operation)}, "resource": {kafkaadmin.Word(rule.ResourceType)},
		"pattern": {kafkaadmin.Word(rule.Pattern)}, "name": {name}, "host": {rule.Host},
	}, err
}

// editACL adds rules, in place of the one in the URL if there is one.
func editACL(r *request) (*page, error) {
	form := &page{Template: "edit-acl", Title: "Add ACLs", Data: fields{"Operations": kafkaadmin.OperationNames()}}
	if !r.URL.Query().Has("rule") {
		return r.submit(form, func() (*page, error) { return r.saveRules(nil) })
	}
	rule, err := r.namedRule()
	if err != nil {
		return nil, err
	}
	current, err := r.ruleFields(rule)
	if err != nil {
		return nil, err
	}
	form.Title = "Edit an ACL"
	form.Data["Replaces"] = true
	return r.edit(form, current, r.aclsPath(rule), func() (*page, error) { return r.saveRules([]kafkaadmin.ACL{rule}) })
}

func (r *request) hasRules(rules []kafkaadmin.ACL) bool {
	existing, _ := r.admin.ACLs(r.Context(), rules...) // Adding them again does no harm.
	return !slices.ContainsFunc(rules, func(rule kafkaadmin.ACL) bool { return !slices.Contains(existing, rule) })
}

// saveRules adds first, so that a failure takes no rule away.
func (r *request) saveRules(old []kafkaadmin.ACL) (*page, error) {
	rules, operations, err := r.postedRules()
	if err != nil {
		return nil, err
	}
	objection := r.admin.NameCheck(r.Context()).ACL(rules[0], rules...).InForm()
	ofHosts := r.admin.CheckHosts(r.Context(), rules...)
	if err := cmp.Or(objection.Refusal, ofHosts.Refusal); err != nil {
		return nil, badInput("%v.", err)
	}
	objection.Warning = cmp.Or(objection.Warning, ofHosts.Warning)
	if err := r.admin.CheckOpening(r.Context(), old, rules); err != nil {
		return nil, badInput("%v.", err)
	}
	if len(old) == 0 && r.hasRules(rules) {
		return &page{redirect: r.aclsPath(rules[0]), Warning: "Nothing was changed, because these ACLs exist already. " + r.warning(objection.Warning)}, nil
	}
	if created, err := r.admin.CreateACLs(r.Context(), rules); len(created) > 0 && err != nil {
		return nil, fmt.Errorf("only %d of the %d ACLs were added: %w", len(created), len(rules), err)
	} else if err != nil {
		return nil, err
	}
	added := describeRule(rules[0], operations...)
	if len(old) == 0 || slices.Contains(rules, old[0]) {
		return r.doneBut(objection.Warning, nil, r.aclsPath(rules[0]), "Added: %s.", added)
	}
	if err := r.admin.DeleteACLs(r.Context(), old); err != nil {
		return nil, refuse(statusOf(err), "The new ACLs were added, but the old one remains. %s", explain(err))
	}
	return r.doneBut(objection.Warning, nil, r.aclsPath(rules[0]), "Added: %s. Deleted: %s.", added, describeRule(old[0], old[0].Operation))
}

func deleteACL(r *request) (*page, error) {
	rule, err := r.namedRule()
	if err != nil {
		return nil, err
	}
	if err := r.admin.CheckOpening(r.Context(), []kafkaadmin.ACL{rule}, nil); err != nil {
		return nil, badInput("%v.", err)
	}
	if err := r.precheck(r.mayAlterCluster); err != nil {
		return nil, err
	}
	text := describeRule(rule, rule.Operation)
	consequence := "This deletes the ACL: " + clip(text.Show(r.tenants), 1000) + ". It applies at once, to connected clients too."
	return r.confirm(confirmation{"Delete", "an ACL", consequence, "delete", r.aclsPath(rule)}, func() (*page, error) {
		return r.done(r.admin.DeleteACLs(r.Context(), []kafkaadmin.ACL{rule}), r.aclsPath(rule), "Deleted: %s.", text)
	})
}
