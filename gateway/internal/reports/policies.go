package reports

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A topic policy is a set of rules on topics, such as a least number of replicas. The cluster has one, and each tenant may have one. The
// controller enforces them on changes. This file lists the rules, and the existing topics that break them, as those may that are older than
// a rule.

// policy is the rules of a tenant, or of the cluster if the name is empty.
type policy struct {
	tenant string
	rules  []*topicpolicy.Compiled
}

// policies returns the policies that a query selects, by their tenant's prefix, which is empty for the cluster's. It also returns the
// prefix of the selected topics. If the query proposes a rule, that rule is the only one.
func policies(r request, q report.ViolationsQuery, image metadata.Reader) (map[tenant.Prefix]policy, tenant.Prefix, error) {
	if err := r.needCluster(acl.DescribeConfigs); err != nil {
		return nil, "", err
	}
	selected := r.Tenant
	if name := q.TenantName; name != "" {
		t := image.Tenants().Named(name)
		if t == nil || !r.Tenant.Owns(string(t.Prefix)) {
			return nil, "", errcode.ResourceNotFound.Errorf("there is no tenant %.100q", name)
		}
		selected = t.Prefix
	}
	if q.Rule != nil {
		rule, err := topicpolicy.Compile(*q.Rule)
		if err != nil {
			return nil, "", errcode.InvalidRequest.Errorf("%v", err)
		}
		return map[tenant.Prefix]policy{selected: {q.TenantName, []*topicpolicy.Compiled{rule}}}, selected, r.needOperator()
	}
	all := map[tenant.Prefix]policy{}
	cache := topicpolicy.Cache{}
	// The zero tenant stands for the cluster, whose rules apply to all topics.
	for _, t := range append([]*tenant.Tenant{{}}, image.Tenants().All()...) {
		if t.Prefix == "" || selected.Owns(string(t.Prefix)) {
			all[t.Prefix] = policy{t.Name, cache.Rules(metadata.Policy(image, t.Prefix))}
		}
	}
	return all, selected, nil
}

func topicRules(_ context.Context, r request, q report.TenantQuery) (out report.Result[report.TopicRule], _ error) {
	all, _, err := policies(r, report.ViolationsQuery{TenantName: q.TenantName, Query: q.Query}, r.from.Image())
	if err != nil {
		return out, err
	}
	out.Rows = []report.TopicRule{}
	for _, p := range all {
		for _, rule := range p.rules {
			out.Rows = append(out.Rows, report.TopicRule{Tenant: p.tenant, Rule: rule.Rule})
		}
	}
	slices.SortStableFunc(out.Rows, func(a, b report.TopicRule) int { return cmp.Compare(a.Tenant, b.Tenant) })
	return out, nil
}

// violations makes report.Violations: a row for each rule that a topic breaks, among the topics whose configs the client may describe.
func violations(ctx context.Context, r request, q report.ViolationsQuery) (out report.Result[report.Violation], _ error) {
	image := r.from.Image()
	all, selected, err := policies(r, q, image)
	if err != nil {
		return out, err
	}
	node := metadata.Configs(image, r.from.Node)
	topics := image.Topics()
	if selected != "" {
		topics = image.TopicsOf(selected)
	}
	out.Rows = []report.Violation{}
	for t := range topics {
		if ctx.Err() != nil {
			return report.Result[report.Violation]{}, errcode.RequestTimedOut.Wrap(ctx.Err())
		}
		shown := t.Name
		if !r.reveal(acl.DescribeConfigs, acl.Topic, &shown) {
			continue
		}
		topic := topicpolicy.Topic{
			Name: tenant.PrefixOf(t.Name).Cut(t.Name), Partitions: len(t.Partitions),
			Configs: metadata.Layers(image, node, metadata.ResourceTopic, t.Name),
		}
		for _, scope := range topicpolicy.Scopes(t.Name) {
			for _, rule := range all[scope].rules {
				if value, broken := breaks(rule, topic, t.Partitions); broken {
					of := report.TopicRule{Tenant: all[scope].tenant, Rule: rule.Rule}
					out.Rows = append(out.Rows, report.Violation{Topic: shown, Value: value, Rule: of})
				}
			}
		}
	}
	slices.SortStableFunc(out.Rows, func(a, b report.Violation) int { return cmp.Compare(a.Topic, b.Topic) })
	return out, nil
}

// breaks looks at each partition for a rule on replicas, since reassignments can make them differ.
func breaks(rule *topicpolicy.Compiled, topic topicpolicy.Topic, partitions []*metadata.Partition) (value string, broken bool) {
	if rule.Subject != topicpolicy.Replicas {
		return rule.Broken(topic)
	}
	for _, p := range partitions {
		topic.Replicas = len(p.Replicas) - len(p.RemovingReplicas)
		value, broken = rule.Broken(topic)
		if broken {
			break
		}
	}
	return value, broken
}

// changeRule sets or removes one rule for a caller of the admin port, and returns the rules as they are afterwards.
func (a Routes) changeRule(r *http.Request) ([]report.TopicRule, error) {
	q := r.URL.Query()
	if !q.Has("rule") { // A parameter that cannot be parsed must not pass for a removal.
		return nil, errcode.InvalidRequest.Errorf("the parameter rule is missing; leave it empty to remove a rule")
	}
	if err := a.forward(r.Context(), topicpolicy.Request(q.Get("tenant"), q.Get("subject"), q.Get("rule"))); err != nil {
		return nil, err
	}
	return rowsOf(a.From, topicRules, report.ParseTenantQuery)(r)
}
