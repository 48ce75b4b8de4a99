// Package mirror defines links to other clusters, the topics that mirror theirs, and the changes that can be asked of both.
//
// A link names another cluster, its source. A mirror is a read-only topic here with the bytes and offsets of a topic at the source. A setting
// "follows" when the link keeps it equal to the source's. A mirror ends by a promotion, which waits for the source's last records, or by a
// failover, which does not. In the comments on mirroring, "here" is this cluster and "there" is the source.
//
// The package owns the JSON of these types, to which fields may only be added, and how they are stored in the metadata. It must never hold a
// credential, or decide whether a change is allowed: the active controller does.
package mirror

import (
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Link names a source cluster, and says what is mirrored from it. It is immutable once it is in an image.
type Link struct {
	Name string `json:"name"`
	// Source has bootstrap servers as host:port.
	Source []string `json:"source"`
	// Credentials names the file NAME.properties in the directory of the mirroring instances. Without it the link neither
	// encrypts nor logs in.
	Credentials string `json:"credentials,omitempty"`
	// Tenant is the name of the tenant that the link leads into.
	Tenant string `json:"tenant,omitempty"`
	// Tenants selects the source's tenants that are copied whole, with their prefixes. A tenant that is being copied goes on being copied when
	// the selection no longer matches it, because its records must not arrive without its revocations. In a link with Tenants, the other
	// selections apply only to names outside all tenants.
	Tenants Selection `json:"tenants,omitzero"`
	// Topics and Groups select by the source's names.
	Topics Selection `json:"topics"`
	Groups Selection `json:"groups"`
	// StartMs is where a new mirror topic begins: Earliest, Latest or a time. Partitions that are added later begin at their start.
	StartMs int64 `json:"start_ms"`
	// ACLs selects the principals, as "User:alice", whose ACLs follow. Quotas selects by the names of users and client ids.
	ACLs   Selection `json:"acls,omitzero"`
	Quotas Selection `json:"quotas,omitzero"`
	// BytesPerSec limits the copying over all instances; 0 for no limit.
	BytesPerSec int64 `json:"bytes_per_sec,omitempty"`
	// ReplicationFactor is that of new mirror topics; 0 for the source's as far as this cluster allows, and at least its default.
	ReplicationFactor int16 `json:"replication_factor,omitempty"`
	// Configs are set on new mirror topics as local overrides, such as remote.storage.enable.
	Configs map[string]string `json:"configs,omitempty"`

	// Prefix is the tenant's, and is set by the controller.
	Prefix tenant.Prefix `json:"prefix,omitempty"`
	// StartSetMs is when StartMs got its value, and is set by the controller.
	StartSetMs int64 `json:"start_set_ms,omitempty"`
	// OnlyOwn leaves out two things that the link's patterns match but that may belong to others, unless the link spells their names out. The
	// first is a topic that the source's tenant only reads, because another tenant shares it. The second, in a link from outside any tenant into
	// a tenant, is the configs of a group without offsets. The controller sets it on links created from 1.0 on.
	OnlyOwn bool `json:"only_own,omitempty"`
	// SourceClusterID is recorded at the first contact. The link stops if another cluster answers.
	SourceClusterID string `json:"source_cluster_id,omitempty"`
}

// CopiesTenants reports whether the link has a selection of tenants.
func (l *Link) CopiesTenants() bool { return len(l.Tenants.Include) > 0 }

// TenantOf returns the prefix of the tenant that a stored name belongs to, if the link copies whole tenants. It is empty for all other names, to
// which the link's selections of topics, groups, ACLs and quotas apply.
func (l *Link) TenantOf(name string) tenant.Prefix {
	if !l.CopiesTenants() {
		return ""
	}
	return tenant.PrefixOf(name)
}

// The values of Link.StartMs that are no times, as in ListOffsets.
const (
	Earliest int64 = -2
	Latest   int64 = -1
)

// Start returns Earliest, or the time at which new mirror topics begin. Latest means the end at the time when it was asked for, or a
// topic that is found later would lose its first records.
func (l *Link) Start() int64 {
	if l.StartMs == Latest && l.StartSetMs > 0 {
		return l.StartSetMs
	}
	return l.StartMs
}

// Selection has regular expressions that must match a whole name. It selects what matches one of Include and none of Exclude.
type Selection struct {
	Include []string `json:"include,omitempty"`
	Exclude []string `json:"exclude,omitempty"`
}
