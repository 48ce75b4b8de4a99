package report

import (
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// TenantCopies is what a link asks its source about whole tenants, with Query.Copy. It is the only answer that has users' stored keys.
// It needs TLS and the rights to change a tenant, is refused where anybody has those, and is audited.
const TenantCopies Kind[TenantCopiesQuery, mirror.SourceTenant] = "tenant-copies"

// CopyQuery selects the rows of TenantCopies.
type CopyQuery struct {
	// ClusterID, if set, makes any other cluster refuse. A cutover may have given the source's address to one.
	ClusterID string `json:"cluster_id,omitempty"`
	// Tenants is empty for all. A tenant that is named also has a row if its deletion is on record.
	Tenants []tenant.Prefix `json:"tenants,omitempty"`
	// Missing has the ids of topics that the link misses, by tenant. The rows name those whose deletion is on record.
	Missing map[tenant.Prefix][]string `json:"missing,omitempty"`
	// Whole asks for the copies, of which an answer has as many as fit.
	Whole bool `json:"whole,omitempty"`
	// DryRun leaves out the users, and fails unless all of the source's processes can take part.
	DryRun bool `json:"dry_run,omitempty"`
}

// MirroredTenants has a row for each tenant that a link copies or has copied, or that is fenced. It uses Query.Link and
// Query.TenantName, needs Describe on the cluster, and is refused to tenants.
const MirroredTenants Kind[MirroredTenantsQuery, MirroredTenant] = "mirrored-tenants"

// MirroredTenant is a tenant with its state.
type MirroredTenant struct {
	Name   string        `json:"tenant"`
	Prefix tenant.Prefix `json:"prefix"`
	mirror.Tenant
	// WaitsFor completes the sentence "Its promotion waits for ...", or the same of a trial that begins or ends.
	WaitsFor string `json:"waits_for,omitempty"`
}

// SelectedTenant is a tenant of a link's source that the link selects or copies.
type SelectedTenant struct {
	Name   string        `json:"tenant"`
	Prefix tenant.Prefix `json:"prefix"`
	Topics int           `json:"topics"`
	// Skipped says why it is not copied.
	Skipped string `json:"skipped,omitempty"`
	// Reversible means that this cluster has the same tenant, and that the source serves it. TakenOver adds that the source has taken
	// it over from here.
	Reversible bool `json:"reversible,omitempty"`
	TakenOver  bool `json:"taken_over,omitempty"`
	// OnlyRevokedHere has the stored names of the users whose revocation a reversal would undo, because the source never got it.
	OnlyRevokedHere []string `json:"only_revoked_here,omitempty"`
}

// SharedTopic is a topic with the names of the tenants that it is shared with.
type SharedTopic struct {
	Topic   string   `json:"topic"`
	Readers []string `json:"readers"`
}
