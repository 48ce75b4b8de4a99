package report

import (
	"time"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Query is what the queries of all reports have, and all that most of them have. In every query, an empty field selects everything.
type Query struct {
	// Limit keeps only the first rows.
	Limit int `json:"limit,omitempty"`
	// Tenant is set by the gateway, whatever the client sends.
	Tenant tenant.Prefix `json:"tenant,omitempty"`
}

// Querier is Query, or a type that embeds it.
type Querier interface{ Common() Query }

// Common implements Querier.
func (q Query) Common() Query { return q }

// Selects returns a test for whether a stored name is the tenant's and, unless the list is empty, in the list.
func (q Query) Selects(names []string) func(name string) bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return func(name string) bool { return q.Tenant.Owns(name) && (len(set) == 0 || set[name]) }
}

// WithLimit returns a query with another Limit.
func WithLimit[Q Querier](q Q, limit int) Q {
	editable(&q).setLimit(limit)
	return q
}

// editor is a pointer to a Querier.
type editor interface {
	setLimit(limit int)
	confine(p tenant.Prefix)
}

// editable cannot fail, because every query embeds Query.
func editable[Q Querier](q *Q) editor { return any(q).(editor) }

func (q *Query) setLimit(limit int) { q.Limit = limit }

// Confine limits a client's query to its tenant, and turns the names of groups, topics and users into the stored ones, in place.
func Confine[Q Querier](q Q, p tenant.Prefix) Q {
	editable(&q).confine(p)
	return q
}

// confine is all that most queries need. One with such names has a method of its own, which TestConfine checks.
func (q *Query) confine(p tenant.Prefix) { q.Tenant = p }

func (q *Query) confineNames(p tenant.Prefix, lists ...[]string) {
	q.Tenant = p
	for _, names := range lists {
		for i := range names {
			names[i] = p.Add(names[i])
		}
	}
}

func (q *Query) confineUser(p tenant.Prefix, user *string) {
	q.Tenant = p
	if *user != "" {
		*user = p.Add(*user)
	}
}

// TopicsQuery selects topics.
type TopicsQuery struct {
	Topics []string `json:"topics,omitempty"`
	Query
}

func (q *TopicsQuery) confine(p tenant.Prefix) { q.confineNames(p, q.Topics) }

// ThroughputQuery selects the topics to sum. Only the operator can name a tenant.
type ThroughputQuery struct {
	Topics     []string `json:"topics,omitempty"`
	TenantName string   `json:"tenant_name,omitempty"`
	Query
}

func (q *ThroughputQuery) confine(p tenant.Prefix) { q.confineNames(p, q.Topics) }

// ContentsQuery names one topic, and what to read of it.
type ContentsQuery struct {
	Topics []string     `json:"topics,omitempty"`
	Read   *ReplicaRead `json:"read,omitempty"`
	Query
}

func (q *ContentsQuery) confine(p tenant.Prefix) { q.confineNames(p, q.Topics) }

// LagQuery selects groups.
type LagQuery struct {
	Groups []string `json:"groups,omitempty"`
	// Topics leaves out the groups that have no offsets for them.
	Topics []string `json:"topics,omitempty"`
	// Partitions asks for the lag of each partition.
	Partitions bool `json:"partitions,omitempty"`
	// WholeTopics counts the partitions in which a group has no position yet, from their start.
	WholeTopics bool `json:"whole_topics,omitempty"`
	// NotBegun lists those partitions of the topics that a group reads, but keeps their records apart from its lag.
	NotBegun bool `json:"not_begun,omitempty"`
	Query
}

func (q *LagQuery) confine(p tenant.Prefix) { q.confineNames(p, q.Groups, q.Topics) }

// GroupQuery names one group.
type GroupQuery struct {
	Groups []string `json:"groups,omitempty"`
	Query
}

func (q *GroupQuery) confine(p tenant.Prefix) { q.confineNames(p, q.Groups) }

// ClientsQuery selects and orders clients.
type ClientsQuery struct {
	// User is the name in a principal: "alice".
	User     string `json:"user,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	By       Order  `json:"by,omitempty"`
	Query
}

func (q *ClientsQuery) confine(p tenant.Prefix) { q.confineUser(p, &q.User) }

// ThrottlesQuery selects the limits that apply to some clients.
type ThrottlesQuery struct {
	User     string `json:"user,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	Query
}

func (q *ThrottlesQuery) confine(p tenant.Prefix) { q.confineUser(p, &q.User) }

// UserQuery names a user.
type UserQuery struct {
	User string `json:"user,omitempty"`
	Query
}

func (q *UserQuery) confine(p tenant.Prefix) { q.confineUser(p, &q.User) }

// QuotaHistoryQuery has the quota to try on past traffic.
type QuotaHistoryQuery struct {
	Proposal *Proposal `json:"proposal,omitempty"`
	Query
}

// HistoryQuery can ask for the past load beside the present one.
type HistoryQuery struct {
	History bool `json:"history,omitempty"`
	Query
}

// SettingsQuery selects settings.
type SettingsQuery struct {
	// ACLDefault asks only for the setting AllowEveryone, which everybody who may list ACLs may know, since it gives them their meaning.
	ACLDefault bool `json:"acl_default,omitempty"`
	Query
}

// BalancerQuery can have a request to the balancer, whose effect is then shown.
type BalancerQuery struct {
	Preview *balance.Preview `json:"preview,omitempty"`
	Query
}

// TenantQuery selects a tenant.
type TenantQuery struct {
	TenantName string `json:"tenant_name,omitempty"`
	Query
}

// UsageQuery selects a tenant's limits.
type UsageQuery struct {
	// InUse leaves out the limits of which a tenant uses nothing.
	InUse      bool   `json:"in_use,omitempty"`
	TenantName string `json:"tenant_name,omitempty"`
	Query
}

// BillQuery selects a tenant and some days.
type BillQuery struct {
	TenantName string `json:"tenant_name,omitempty"`
	// From and To are the first and the last day, as YYYY-MM-DD in UTC.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	Query
}

// ViolationsQuery selects a tenant.
type ViolationsQuery struct {
	TenantName string `json:"tenant_name,omitempty"`
	// Rule is a proposed rule, which is tried in place of those that exist.
	Rule *topicpolicy.Rule `json:"rule,omitempty"`
	Query
}

// LinkQuery selects a link to another cluster.
type LinkQuery struct {
	Link string `json:"link,omitempty"`
	Query
}

// ProposedLinkQuery has a link that does not exist yet.
type ProposedLinkQuery struct {
	ProposedLink *mirror.Link `json:"proposed_link,omitempty"`
	Query
}

// MirrorsQuery selects mirror topics.
type MirrorsQuery struct {
	Topics     []string `json:"topics,omitempty"`
	TenantName string   `json:"tenant_name,omitempty"`
	Link       string   `json:"link,omitempty"`
	Query
}

func (q *MirrorsQuery) confine(p tenant.Prefix) { q.confineNames(p, q.Topics) }

// MirroredTenantsQuery selects tenants that are copied.
type MirroredTenantsQuery struct {
	TenantName string `json:"tenant_name,omitempty"`
	Link       string `json:"link,omitempty"`
	Query
}

// ComparisonQuery names the topics to compare with their source.
type ComparisonQuery struct {
	Topics []string `json:"topics,omitempty"`
	// Link names the source, for topics that are not its mirrors.
	Link string `json:"link,omitempty"`
	// Positions limits the comparison to some partitions.
	Positions []Position `json:"positions,omitempty"`
	Query
}

func (q *ComparisonQuery) confine(p tenant.Prefix) { q.confineNames(p, q.Topics) }

// TenantCopiesQuery has what a link asks of its source.
type TenantCopiesQuery struct {
	Copy *CopyQuery `json:"copy,omitempty"`
	Query
}

// RestoreQuery names one topic to restore.
type RestoreQuery struct {
	Topics []string `json:"topics,omitempty"`
	// At selects the newest recovery point that was complete then.
	At      time.Time        `json:"at,omitzero"`
	Restore *ProposedRestore `json:"restore,omitempty"`
	Query
}

func (q *RestoreQuery) confine(p tenant.Prefix) { q.confineNames(p, q.Topics) }

// CollisionsQuery selects topics, or has a link or a restore that does not exist yet.
type CollisionsQuery struct {
	Topics       []string         `json:"topics,omitempty"`
	ProposedLink *mirror.Link     `json:"proposed_link,omitempty"`
	Restore      *ProposedRestore `json:"restore,omitempty"`
	Query
}

func (q *CollisionsQuery) confine(p tenant.Prefix) { q.confineNames(p, q.Topics) }
