package keeper

import (
	"context"

	"chancery.example/chancery.git/services/kafka/remotelog"
)

// Segments that the cluster's metadata cannot account for become orphans. Those are kept, fsck reports them, and a log that lacks
// their offsets adopts them again. The shard, a partition of __remote_log_metadata, is the record of which segments exist. Its
// claimState says whether the objects are this cluster's, which is in doubt after a restore or another cluster's claim.

// Release drops a partition's segments from the shard, and leaves their objects in the store. It is for the cases in which a deletion
// could destroy records that are still wanted:
//
//   - The metadata lacks the partition, and has no record of its deletion.
//   - The partition's log has started again after a restore, so its start offset says nothing about the old segments.
//   - The cluster deleted the topic or switched its tiering off before a take-over, while the former owner may have used it.
func (p *Pass) Release(ctx context.Context, reason string) error {
	p.Env.Logger.Warn("keeping the objects of a partition as orphans; 'chancery tiering fsck' lists them",
		"partition", p.name(), "topic_id", p.Partition.TopicID, "reason", reason)
	return p.mark(ctx, remotelog.PartitionFinished)
}

// Disown is the pass over a partition that the metadata lacks without a record of its deletion.
func (p *Pass) Disown(ctx context.Context, lag *Lag) error {
	*lag = Lag{}
	if claimState, err := p.Owner.ClaimState(ctx); err != nil || !claimState.Owns() {
		return err
	}
	return p.Release(ctx, "the metadata has neither the partition nor a record of its deletion")
}

// releaseShadowed releases the remote segments of a partition whose log has begun anew after a restore of the metadata, and reuses their
// offsets. The new log's retention would otherwise delete them. It must run before the new log is copied, because Release drops all segments
// of the partition.
func (p *Pass) releaseShadowed(ctx context.Context) error {
	if !p.line.Shadowed(&p.leader.log) {
		return nil
	}
	if claimState, err := p.Owner.ClaimState(ctx); err != nil || !claimState.MayCopy() {
		return err
	}
	if err := p.Release(ctx, "its log has begun anew after a restore of the metadata"); err != nil {
		return err
	}
	return p.reload(ctx)
}
