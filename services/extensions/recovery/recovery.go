// Package recovery defines what the metadata knows of purges and of a cluster's restores, and the requests that change it.
//
// It owns their stored form. It must never decide whether a change is allowed: the gateway and the active controller do.
package recovery

import "github.com/twmb/franz-go/pkg/kmsg"

// ResourceType is the type of the config resources below.
const ResourceType = 109

// The resources.
const (
	// ClusterResource exists in a restored cluster. It has the JSON of a Cluster under ValueKey, and a Stage under StageKey.
	ClusterResource = "cluster"
	ValueKey        = "value"
	StageKey        = "stage"
	// BackupKey is in ClusterResource once the metadata has been restored from a backup. It has Unconfirmed or Confirmed.
	BackupKey = "backup"
	// PurgesResource has the time of each purge, by the name of a topic or the prefix of a tenant.
	PurgesResource = "purges"
	// MirrorPrefix and a mirror.TopicResource name a topic's state as a mirror, while the topic is being restored.
	MirrorPrefix = "mirror:"
)

// Cluster is the restore that has made a cluster.
type Cluster struct {
	// Point identifies the recovery point: it is the time of its cut, in milliseconds.
	Point   int64 `json:"point"`
	SinceMs int64 `json:"since_ms"`
	// Nodes is how many storage nodes must be up before replicas are placed.
	Nodes int `json:"nodes"`
	// Partial lets the restore skip what is missing or damaged.
	Partial bool `json:"partial,omitempty"`
	// Moves is set if this restore, or an earlier one, was from a copy under another prefix.
	Moves Moves `json:"moves,omitempty"`
}

// Moves maps the prefixes that __remote_log_metadata names, which are the original's, to the prefix of the copy that a cluster uses.
type Moves map[string]string

// Resolve returns the prefix that has the objects of a recorded one.
func (m Moves) Resolve(recorded string) string {
	if prefix, moved := m[recorded]; moved {
		return prefix
	}
	return recorded
}

// Stage is how far the restore of a cluster is. It is empty in other clusters.
type Stage string

// The stages, in their order.
const (
	// Filling admits no clients.
	Filling Stage = "filling"
	// Unconfirmed serves clients, but changes no object, expires nothing and runs no link. A drill stays here.
	Unconfirmed Stage = "unconfirmed"
	Confirmed   Stage = "confirmed"
)

// IsPending reports whether a restore has begun and is not confirmed.
func (s Stage) IsPending() bool { return s == Filling || s == Unconfirmed }

// Action is what a Request asks for. Repeating one succeeds.
type Action string

// The actions.
const (
	// Purge takes the name of a topic or the prefix of a deleted tenant, and covers the topics that have been deleted so far.
	Purge Action = "purge"
	// Confirm lets retention apply again after a restore, and a cluster that was restored from the bucket take that over.
	Confirm Action = "confirm"
	// Admit is the request of a tiering instance that has filled all logs.
	Admit Action = "admit"
	// MarkStore is the request of a tiering instance to record a clustersettings.StoreMarker, whose JSON it has as its name.
	MarkStore Action = "mark-store"
)

// Request returns the request for an action, which is the name of its only config.
func Request(action Action, name string) *kmsg.IncrementalAlterConfigsRequest {
	return &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: ResourceType, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: string(action)}},
	}}}
}

// Parse returns the action and the name of a request with one resource. The action is empty if the request is malformed.
func Parse(req *kmsg.IncrementalAlterConfigsRequest) (action Action, name string) {
	r := &req.Resources[0]
	if len(r.Configs) != 1 || req.ValidateOnly {
		return "", ""
	}
	return Action(r.Configs[0].Name), r.ResourceName
}
