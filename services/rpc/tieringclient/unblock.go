package tieringclient

import "time"

// UnblockPath is the admin route that lets an instance delete from a store that takes no uploads. A GET only previews that.
const UnblockPath = "/tiering/unblock"

// The route's parameters.
const (
	// DiscardPointsParameter, if true, makes the writer of recovery points delete all of them.
	DiscardPointsParameter = "discard-recovery-points"
	// DiscardedAtParameter passes the writer's UnblockReport.DiscardedAt on to all instances.
	DiscardedAtParameter = "discarded-at"
)

// UnblockReport is what an instance has done, or would do.
type UnblockReport struct {
	// Instance is the admin port that was asked.
	Instance string
	// Shards counts the instance's shards, and Blocked those of them whose claims the store has refused.
	Shards, ShardsInAll, Blocked int
	// DiscardsPoints is set by the writer of recovery points, and Points is how many there were.
	DiscardsPoints bool
	Points         int
	DiscardedAt    time.Time `json:",omitzero"`
}
