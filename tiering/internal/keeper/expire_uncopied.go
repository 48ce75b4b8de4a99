package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// expireUncopied moves the log start offset past the local segments that have outlived the total retention while they could not be
// copied. That gives up everything before them too, so the log must begin with them already.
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
	if end == start || p.Outdated != nil && p.Outdated() {
		return checkErr
	}
	if err := p.updateLeader(ctx, end); err != nil {
		return errors.Join(checkErr, err)
	}
	p.Env.Logger.Info("segments have expired before they could be copied", "partition", p.name(), "from", start, "to", p.leader.log.Start,
		"retention_ms", limits.Ms, "retention_bytes", limits.Bytes)
	return checkErr
}

// endOfExpired returns the end of the leader's first closed segments that exceed a limit, as far as one turn gets. The offset is valid
// after an error too.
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

// isOlder reports whether all records of a local segment are past a retention. The listed time is that of an index, which may be
// damaged, so the leader checks the segment as it does for a copy.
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
