package report

// TierWaits lists the replicas that wait for the remote tier.
const TierWaits Kind[TopicsQuery, TierWait] = "tier-waits"

// RebuildingIndex begins the reason of a wait that ends by itself.
const RebuildingIndex = "tiering is about to rebuild a lost index object"

// TierWait is a replica that waits for the remote tier.
type TierWait struct {
	TopicPartition
	Node int32 `json:"node"`
	// Recovering means that it was elected out of sync, and serves nothing yet. Otherwise it keeps segments past local retention.
	Recovering bool `json:"recovering,omitempty"`
	// NoTimeout means that the replica may lack the remote history, so that only tiering or an operator ends the wait. BeganMs is by
	// the node's clock.
	NoTimeout bool  `json:"no_timeout,omitempty"`
	BeganMs   int64 `json:"began_ms,omitempty"`
	// Offsets are those that the store has yet to answer for. They are zero while tiering has not answered a recovering leader.
	Offsets OffsetRange `json:"offsets,omitzero"`
	Seconds float64     `json:"seconds"`
	// Reason is the last answer. Only the cluster's operators see it.
	Reason string `json:"reason,omitempty"`
}
