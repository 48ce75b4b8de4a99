package report

import "chancery.example/chancery.git/services/kafka/tenant"

// The reports about tenants' names. A gateway that has them resolves such names in the requests that set rules.
const (
	// TenantDirectory has one row, and needs no right. It covers the tenant TenantName. Without that it covers all tenants for an
	// operator with DescribeConfigs on the cluster, and none for others.
	TenantDirectory Kind[TenantQuery, Directory] = "tenant-directory"
	// TenantACLs lists the rules of the tenant TenantName, or of all tenants. It needs Describe on the cluster, and is refused to tenants.
	TenantACLs Kind[TenantQuery, ACL] = "tenant-acls"
	// LiteralNames lists what is stored under a name that only looks like a tenant's. It is refused to tenants and needs Describe on
	// the cluster, which shows users and ACLs. The other rows need DescribeConfigs as well.
	LiteralNames Kind[Query, LiteralName] = "literal-names"
)

// SuperUsers lists the principals to which no ACL applies, such as "User:admin". The operator also gets those of all tenants, by their
// stored names. It needs Describe on the cluster.
const SuperUsers Kind[Query, string] = "super-users"

// Directory is what a client needs to resolve names as the cluster does.
type Directory struct {
	// Prefixes are by the tenants' names. A tenant's client gets none, and the name of its tenant in Inside.
	Prefixes map[string]tenant.Prefix `json:"prefixes,omitempty"`
	Inside   string                   `json:"inside,omitempty"`
	// ForTenants means that the cluster has tenants, or a listener for them.
	ForTenants bool `json:"for_tenants,omitempty"`
	// Users really have names that begin with @TenantName/. They need Describe or DescribeConfigs on the cluster.
	Users []string `json:"users,omitempty"`
}

// ACL is an access rule, with Kafka's codes.
type ACL struct {
	Principal    string `json:"principal"`
	Host         string `json:"host"`
	Permission   int8   `json:"permission"`
	Operation    int8   `json:"operation"`
	ResourceType int8   `json:"resource_type"`
	ResourceName string `json:"resource_name"`
	Pattern      int8   `json:"pattern"`
}

// RuleKind says what a LiteralName is about.
type RuleKind string

// The kinds, with the fields of NamedRule that they use.
const (
	UserRule       RuleKind = "user"              // Name
	ACLRule        RuleKind = "ACL"               // ACL
	QuotaRule      RuleKind = "quota"             // Entity and Values
	SuperUsersRule RuleKind = "super user"        // the tenant's Name, and Values
	GroupRule      RuleKind = "group config"      // Name and Values
	DeadLetterRule RuleKind = "dead-letter topic" // the group's Name, and Values
	TokenRule      RuleKind = "token"             // its id as Name, and its owner in Values
	PolicyRule     RuleKind = "topic rule"        // the tenant's Name, and the expression by its subject in Values
	LinkRule       RuleKind = "link"              // Name, and the expression by its setting in Values
)

// LiteralName is a user or a rule that does not apply to the tenant which it seems to name.
type LiteralName struct {
	Kind   RuleKind  `json:"kind"`
	Stored NamedRule `json:"stored"`
	// Meant is what would be stored today. It is nil if that would be refused, and for a user whom the tenant has already.
	Meant *NamedRule `json:"meant,omitempty"`
	// MayBeIntended is set if no tenant has the name, or if applications choose such names.
	MayBeIntended bool `json:"may_be_intended,omitempty"`
}

// NamedRule is a user or a rule. Its names are written as the operator's commands take them: stored, with a second @ where needed.
type NamedRule struct {
	Name   string             `json:"name,omitempty"`
	ACL    ACL                `json:"acl,omitzero"`
	Entity map[string]*string `json:"entity,omitempty"`
	Values map[string]string  `json:"values,omitempty"`
}
