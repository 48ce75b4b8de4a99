package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// expireUncopied applies retention.ms and retention.bytes to local segments while copies fail, so that an outage of the store does not keep
// them for ever. It moves the log start offset past them, which would also drop all earlier offsets. So it does nothing while the log still
// begins in the remote tier.
func (p *Pass) expireUncopied(ctx context.Context) error {
	start := p.leader.log.Start
	if start < max(p.line.End, p.leader.log.LocalStart) {
		return nil
	}
	claimState, err := p.Owner.ClaimState(ctx)
	if err != nil || !p.retentionApplies(claimState) {
		return err
	}
	limits := p.limits()
	end, checkErr := p.endOfExpired(ctx, limits)
	// The failed copy may have taken minutes, in which the operator may have raised the retention.
	if end == start || p.isOutdated() {
		return checkErr
	}
	if err := p.updateLeader(ctx, end); err != nil {
		return errors.Join(checkErr, err)
	}
	p.Env.Logger.Info("segments have expired before they could be copied", "partition", p.name(), "from", start, "to", p.leader.log.Start,
		"retention_ms", limits.Ms, "retention_bytes", limits.Bytes)
	return checkErr
}

// endOfExpired returns the offset at which the leader's expired local segments end; the log start offset if there are none. It checks closed
// segments from the oldest on, for at most one turn. With an error, the offset covers the segments checked so far.
func (p *Pass) endOfExpired(ctx context.Context, limits remotestate.Limits) (int64, error) {
	end := p.leader.log.Start
	segments := slices.DeleteFunc(slices.Clone(p.leader.segments), func(s Local) bool { return s.EndOffset <= end })
	var bytesAfter int64
	for _, s := range segments {
		bytesAfter += s.SizeBytes
	}
	turnIsOver := p.beginTurn()
	for i, s := range segments {
		if i == len(segments)-1 || s.EndOffset > p.leader.lastStable {
			break
		}
		bytesAfter -= s.SizeBytes
		if limits.Bytes < 0 || bytesAfter < limits.Bytes {
			expired, err := p.isOlder(ctx, s, limits.Ms)
			if !expired {
				return end, err
			}
		}
		end = s.EndOffset
		if turnIsOver() {
			p.unfinished = true
			break
		}
	}
	return end, nil
}

// isOlder reports whether all records of a local segment are older than retentionMs. s.MaxTimestampMs comes from the segment's time index,
// which may be damaged. So before the answer is yes, the leader validates the segment as it does for a copy.
func (p *Pass) isOlder(ctx context.Context, s Local, retentionMs int64) (bool, error) {
	tooOld := func(timeMs int64) bool { return retentionMs >= 0 && p.Env.Now().UnixMilli()-timeMs > retentionMs }
	if !tooOld(s.MaxTimestampMs) {
		return false, nil
	}
	d, err := p.leader.node.DescribeSegment(ctx, &storagev1.DescribeSegmentRequest{
		MetadataOffset: p.MetadataOffset, TopicId: p.Partition.TopicID[:], Partition: p.Partition.Partition,
		LeaderEpoch: p.leader.epoch, BaseOffset: s.BaseOffset,
	})
	if err != nil {
		return false, fmt.Errorf("check the age of segment %d of %s: %w", s.BaseOffset, p.name(), markLeaderError(err))
	}
	newestMs := max(s.MaxTimestampMs, d.GetMaxTimestampMs())
	return d.GetEndOffset() == s.EndOffset && newestMs >= 0 && tooOld(newestMs), nil
}
