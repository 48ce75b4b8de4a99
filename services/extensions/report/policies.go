package report

import "chancery.example/chancery.git/services/extensions/topicpolicy"

// The reports about topic policies need DescribeConfigs on the cluster. With TenantName, and for a tenant's client, they cover that
// tenant's rules and the cluster's, and that tenant's topics.
const (
	// TopicRules lists the rules, the cluster's first.
	TopicRules Kind[TenantQuery, TopicRule] = "topic-rules"
	// Violations lists the topics that break a rule. With Rule, which only the operator may set, it tries that rule instead.
	Violations Kind[ViolationsQuery, Violation] = "policy-violations"
)

// The routes of a gateway's admin port for topic policies. The parameters are "tenant", and "rule" with a rule's JSON.
const (
	// RulesPath returns []TopicRule. A POST first sets the rule of the parameter "subject", or removes it if "rule" is empty.
	RulesPath = "/policies"
	// ViolationsPath returns []Violation.
	ViolationsPath = RulesPath + "/violations"
)

// TopicRule is a rule of a tenant, or of the cluster if Tenant is empty.
type TopicRule struct {
	Tenant string `json:"tenant,omitempty"`
	topicpolicy.Rule
}

// Violation is a topic that breaks a rule.
type Violation struct {
	Topic string    `json:"topic"`
	Value string    `json:"value"`
	Rule  TopicRule `json:"rule"`
}
