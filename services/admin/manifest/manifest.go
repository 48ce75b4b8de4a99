// Package manifest makes a cluster match files: topics, schemas, configs, ACLs, quotas, users, tenants, policies and links. Files and the
// cluster are both read into a list of resources, their difference is a plan, and the plan is checked before it is carried out.
//
// It works with any Kafka, so it stores nothing in the cluster: the files themselves say what they manage. It must never open a
// file, or put a secret into a plan or an export.
package manifest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
)

// Kind is a kind of resource.
type Kind string

// The kinds. Those with configs have kafkaadmin's names.
const (
	Tenant        Kind = "tenant"
	Cluster       Kind = kafkaadmin.ClusterResource
	Node          Kind = kafkaadmin.NodeResource
	Topic         Kind = kafkaadmin.TopicResource
	Group         Kind = kafkaadmin.GroupResource
	ClientMetrics Kind = kafkaadmin.ClientMetricsResource
	Schema        Kind = "schema"
	User          Kind = "user"
	Quota         Kind = "quota"
	Link          Kind = "link"
	Share         Kind = "share"
	Policy        Kind = "policy"
	ACL           Kind = "acl"
)

// Kinds lists the kinds in the order in which they are created. A group may name a topic, and a share is checked against the
// schemas. Policies follow the topics, which were checked without them, and ACLs come last because they may take rights from whoever
// applies them.
func Kinds() []Kind {
	return []Kind{Tenant, Cluster, Node, Topic, Schema, Share, Group, ClientMetrics, User, Quota, Link, Policy, ACL}
}

// Section returns the key under which files list resources of the kind.
func (k Kind) Section() string {
	if k == Cluster || k == ClientMetrics {
		return string(k)
	}
	return strings.Replace(string(k)+"s", "ys", "ies", 1)
}

// onlyConfigs reports whether a resource of the kind is nothing but its settings, so that it is never created or deleted.
func (k Kind) onlyConfigs() bool {
	return k == Cluster || k == Node || k == Group || k == ClientMetrics || k == Quota
}

// The settings of a topic beside its configs.
const (
	partitionsKey = "partitions"
	replicasKey   = "replicas"
)

// configsKey holds the configs of a topic or a link in a file.
const configsKey = "configs"

// Place is a line of a file. Line is 0 for the whole file. It is zero for what was read from the cluster.
type Place struct {
	File string
	Line int
}

func (p Place) String() string {
	if p.File == "" || p.Line == 0 {
		return p.File
	}
	return fmt.Sprintf("%s:%d", p.File, p.Line)
}

func (p Place) errorf(format string, args ...any) error {
	if p.File == "" {
		return fmt.Errorf(format, args...)
	}
	return fmt.Errorf("%s: %w", p, fmt.Errorf(format, args...))
}

// Secret says where a value is that must not be in the files. Without a source, the cluster keeps the value that it has.
type Secret struct {
	// Env names an environment variable. File is relative to the file at At.
	Env, File string
	At        Place
	// text is the value itself, if a Kubernetes Secret among the files has it. advice says how to give it a source.
	text, advice string
}

func (s *Secret) hasSource() bool { return s.Env+s.File+s.text != "" }

// value is that of a setting. A cluster never shows its secrets, so those only are set or not.
type value struct {
	text   string
	secret *Secret
	at     Place
	// reading says how the text in the file was read, if that may be a surprise.
	reading string
	// implied marks a default that the cluster reports like any other value. A plan does not unset it, and an export leaves it out.
	implied bool
}

// id names a resource. An ACL's name spells out the whole rule.
type id struct {
	kind Kind
	name string
}

// resource is one thing that files declare or a cluster has, such as a topic, a user or an ACL. Most fields after settings are for only
// one kind.
type resource struct {
	id
	at Place
	// settings are a resource's configs, a tenant's or quota's limits, or a user's iterations by mechanism.
	settings map[string]value
	acl      kafkaadmin.ACL
	entity   kafkaadmin.QuotaEntity
	password *Secret
	rule     topicpolicy.Rule
	link     *mirror.Link
	// acceptsCollisions is for a share or a link. It is no setting, since the cluster does not keep it.
	acceptsCollisions bool
	// schema is a subject's latest version. A declared one has its text once schemaFile is read.
	schema     browse.Version
	schemaFile string
	// superseded says that the declared schema is a version before the latest.
	superseded error
	// rank orders resources before their names do.
	rank int
	// undeletable says why the cluster would refuse to delete it.
	undeletable string
	// comment is what an export must say, because a file cannot declare it.
	comment string
	// original is the resource as its file has it, if this one has resolved names.
	original *resource
	// awaits names a tenant that the plan creates. Until then its prefix is unknown, and the resource keeps the name from its file.
	awaits string
}

func (r *resource) String() string {
	if r.kind == Cluster {
		return "the cluster"
	}
	return fmt.Sprintf("%s %q", r.kind, r.name)
}

// owner is the name by which files manage the resource: for an ACL, its principal.
func (r *resource) owner() string { return cmp.Or(r.acl.Principal, r.name) }

// resources are all that files declare, or that a cluster has.
type resources map[id]*resource

func (all resources) add(kind Kind, name string) *resource {
	key := id{kind, name}
	if all[key] == nil {
		all[key] = &resource{id: key, settings: map[string]value{}}
	}
	return all[key]
}

// of returns the resources of a kind, sorted by rank and name.
func (all resources) of(kind Kind) []*resource {
	some := lists.Filter(slices.Collect(maps.Values(all)), func(r *resource) bool { return r.kind == kind })
	slices.SortFunc(some, func(a, b *resource) int { return cmp.Or(a.rank-b.rank, cmp.Compare(a.name, b.name)) })
	return some
}

// Manifest is what files declare.
type Manifest struct {
	// LeftOut has a sentence for each part of the files that is not for a cluster to carry out.
	LeftOut []string
	// written has the resources under the names in the files, such as @acme/orders. From the first plan on, declared has them under the
	// names that the cluster stores.
	written, declared resources
	nameWarnings      []error
	// manages has the patterns of names that belong to the files. What matches and is not declared can be pruned.
	manages map[Kind][]string
	// claims overrides manages for single owners, which Strimzi's objects do. With true all resources of the owner belong to the files,
	// and with false none does.
	claims map[id]bool
	doubts []doubt
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
