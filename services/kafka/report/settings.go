package report

// The reports about settings need Describe on the cluster, and are refused to tenants.
const (
	// Stores has a row for each tiering instance that has an object store.
	Stores Kind[Store] = "stores"
	// IgnoredConfigs lists the dynamic broker configs that are stored, and have no effect.
	IgnoredConfigs Kind[IgnoredConfig] = "ignored-configs"
)

// Store is the state of a tiering instance's object store.
type Store struct {
	Instance int32 `json:"instance"`
	// Failure says why the store cannot be used; empty if it can.
	Failure string `json:"failure,omitempty"`
	// IgnoresBucket means that the settings name a bucket, while the store is a directory.
	IgnoresBucket bool `json:"ignores_bucket,omitempty"`
}

// IgnoredConfig is a dynamic broker config without effect.
type IgnoredConfig struct {
	// Node is a node's id, or empty for the defaults of all nodes.
	Node   string `json:"node,omitempty"`
	Name   string `json:"name"`
	Reason string `json:"reason"`
}
