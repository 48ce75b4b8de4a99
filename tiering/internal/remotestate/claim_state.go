package remotestate

import "chancery.example/chancery.git/services/kafka/remotelog"

// ClaimState says whose the shard's objects in the store are, by their claims.
type ClaimState int

const (
	// Unclaimed means that nobody has claimed the shard's objects yet.
	Unclaimed ClaimState = iota
	// Claimed means that the store has no claim that the shard's log cannot account for.
	Claimed
	// Superseded means that the store has a claim of another cluster, or one that the shard's log has lost.
	Superseded
	// Restored means that the cluster's metadata was restored since the shard's last claim.
	Restored
	// RestoredUnclaimed means that the metadata was once restored and that there is no claim. That is a drill with the backup of a
	// release without claims, or an upgrade of a cluster that was restored under such a release.
	RestoredUnclaimed
)

// restoreLeap tells a restore from moves of a shard, if a controller of an older release has kept no record of it. Each move adds one
// to the shard's epoch, and a restore raises it to a count of seconds.
const restoreLeap = 1 << 16

// A new holder of a shard first makes a tentative claim, which adds one to the number. Only a firm claim allows deletions, and its
// number is a multiple of firmStep.
const firmStep = 1 << 20

// IsFirm reports whether a claim is not tentative.
func IsFirm(c remotelog.Claim) bool { return c.Number%firmStep == 0 }

// IsRenewed reports whether a claim follows one that has reached the store.
func IsRenewed(c remotelog.Claim) bool { return c.Number >= 2*firmStep }

// FirmAfter returns the number of the firm claim that is some steps after a number.
func FirmAfter(number, steps int64) int64 { return (number/firmStep + steps) * firmStep }

// ClaimStateOf compares the last claim in a shard's log with those in the store.
//
// A claim is written to the log first, so the store may be behind the log. It is ahead only if somebody else has written. An
// incumbent is a holder that has stored a claim itself. A tentative claim on top of that is from a copy that has started later.
func ClaimStateOf(recorded remotelog.Claim, shardEpoch, restoreEpoch int32, incumbent bool, stored []remotelog.Claim) ClaimState {
	for _, c := range stored {
		if incumbent && !IsFirm(c) && FirmAfter(c.Number, 0) <= recorded.Number {
			continue
		}
		if c.Number > recorded.Number || c.Number == recorded.Number && c.Token != recorded.Token {
			return Superseded
		}
	}
	restored := shardEpoch < recorded.ShardEpoch || shardEpoch-recorded.ShardEpoch >= restoreLeap ||
		recorded.ShardEpoch < restoreEpoch && restoreEpoch <= shardEpoch
	switch {
	case recorded.Number == 0 && restored:
		return RestoredUnclaimed
	case recorded.Number == 0:
		return Unclaimed
	case restored:
		return Restored
	}
	return Claimed
}

// Owns reports whether the objects are this cluster's.
func (s ClaimState) Owns() bool { return s == Unclaimed || s == Claimed }

// MayCopy reports whether the shard may add objects. That destroys nothing, so only another's claim or a new restore forbids it.
func (s ClaimState) MayCopy() bool { return s.Owns() || s == RestoredUnclaimed }

// Problem says why the objects are not this cluster's, and what follows; it is empty if they are.
func (s ClaimState) Problem() string {
	switch s {
	case Superseded:
		return "the store has a claim that this cluster has no record of, so it neither copies nor deletes"
	case Restored:
		return "its metadata was restored from a backup or a snapshot, so it neither copies nor deletes"
	case RestoredUnclaimed:
		return "its metadata was restored before any cluster claimed the store, so it copies but does not delete"
	default:
		return ""
	}
}
