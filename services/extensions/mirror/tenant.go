package mirror

import (
	"encoding/json"
	"slices"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// TenantPrefix and a tenant's prefix name the resource with its state, in ValueKey. The other keys are the tenant's ledger.
const TenantPrefix = "tenant:"

// TenantResource returns the name of a tenant's resource.
func TenantResource(p tenant.Prefix) string { return TenantPrefix + string(p) }

// Tenant is what the metadata knows of a tenant that a link copies or has copied, or that another cluster takes over. It changes in
// one batch with the states of the tenant's topics. It is immutable once it is in an image, and its methods accept nil.
type Tenant struct {
	// State is never Sealed: the tenant is this cluster's from the seal of its topics on. It is empty after a fence was taken back
	// from a tenant that no link has copied.
	State   State  `json:"state"`
	SinceMs int64  `json:"since_ms"`
	Link    string `json:"link,omitempty"`
	// SourceClusterID outlasts the link.
	SourceClusterID string `json:"source_cluster_id,omitempty"`
	Hold            bool   `json:"hold,omitempty"`
	Failover        bool   `json:"failover,omitempty"`
	// Epoch counts the promotions and failovers of the tenant in all clusters. A cluster is fenced only by one with a higher epoch,
	// so a primary that comes back late cannot fence its successor.
	Epoch int32 `json:"epoch,omitempty"`
	// FencedBy is the id of the cluster that has set the fence; empty if the operator has, for a reversal.
	FencedBy string `json:"fenced_by,omitempty"`
	// SourceFenced has two meanings. While the tenant is Promoting, the source is fenced and the tenant's copy has been taken once more since
	// then. After a failover, the link has no fence left to set at the source.
	SourceFenced bool `json:"source_fenced,omitempty"`
	// SourceTopics is how many topics the fenced source has.
	SourceTopics int `json:"source_topics,omitempty"`
	// SourceDeleted means that the source has deleted the tenant. This may be its last copy.
	SourceDeleted bool `json:"source_deleted,omitempty"`
	// Version is that of the last copy that changed something.
	Version Version `json:"version,omitzero"`
	// Trial is set while the copy is being tried, which began at TrialMs. State is Mirroring meanwhile, and Failover says that a failover
	// follows the trial's end.
	Trial   TrialStage `json:"trial,omitempty"`
	TrialMs int64      `json:"trial_ms,omitempty"`
	// CopiedMs is the time up to which the source's records were here when the trial began; 0 if that is not known.
	CopiedMs int64 `json:"copied_ms,omitempty"`
}

// Version orders the copies of a tenant, which come from gateways that may lag.
type Version struct {
	// Restore is the epoch of the source's last restore, with which its offsets start over.
	Restore int32 `json:"restore,omitempty"`
	Offset  int64 `json:"offset"`
}

// Precedes reports whether a version is older than another.
func (v Version) Precedes(other Version) bool {
	return v.Restore < other.Restore || (v.Restore == other.Restore && v.Offset < other.Offset)
}

// Is reports whether the tenant is in one of some states.
func (t *Tenant) Is(states ...State) bool { return t != nil && slices.Contains(states, t.State) }

// IsCopied reports whether the tenant follows a source.
func (t *Tenant) IsCopied() bool { return t.Is(Mirroring, Promoting) }

// IsCopiedBy reports whether the tenant follows a link's source.
func (t *Tenant) IsCopiedBy(link string) bool { return t.IsCopied() && t.Link == link }

// TakesRecords reports whether the tenant's topics and offsets follow a source. During a trial only its users and settings do.
func (t *Tenant) TakesRecords() bool { return t.IsCopied() && t.Trial == "" }

// IsAt reports whether the tenant's trial is at a stage.
func (t *Tenant) IsAt(stage TrialStage) bool { return t != nil && t.Trial == stage }

// IsChanging reports whether the tenant is being promoted, or its trial begins or ends. Its link's instance then has work to do.
func (t *Tenant) IsChanging() bool {
	return t.Is(Promoting) || t.IsCopied() && t.Trial != "" && t.Trial != TrialOpen
}

// HasEnded reports whether this cluster has taken the tenant over, and still serves it.
func (t *Tenant) HasEnded() bool { return t.Is(Promoted, FailedOver) }

// IsElsewhere reports whether another cluster serves the tenant, or is about to.
func (t *Tenant) IsElsewhere() bool { return t.IsCopied() || t.Is(Fenced) }

// Status is the tenant's state, or what is wrong with it.
func (t *Tenant) Status() string {
	if t.SourceDeleted && t.IsCopied() {
		return "deleted-at-source"
	}
	if t.Trial != "" {
		return "trial"
	}
	return string(t.State)
}

// AsTopic returns the state that the tenant's groups see in a topic that is shared with it, whatever its owner's is.
func (t *Tenant) AsTopic() *Topic { return &Topic{State: t.State, SinceMs: t.SinceMs, Link: t.Link} }

// ParseTenant returns nil if the configs of a resource are not a tenant's state.
func ParseTenant(configs map[string]string) *Tenant {
	t := new(Tenant)
	if json.Unmarshal([]byte(configs[ValueKey]), t) != nil {
		return nil
	}
	return t
}
