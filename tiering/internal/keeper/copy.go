package keeper

import (
	"context"
	"errors"
	"fmt"
	"math"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Candidates returns the segments to copy now, oldest first: closed segments that end at or below the last stable offset,
// starting with the one that contains the given offset. remote.copy.lag.ms and remote.copy.lag.bytes (KIP-1241) hold a
// segment back until it is old enough or enough bytes have been written after it; reaching either threshold releases it.
// Zero for either disables the delay.
func Candidates(segments []Local, from, lastStable int64, config *configdef.Topic, nowMs int64) []Local {
	total := int64(0)
	for _, s := range segments {
		if s.EndOffset > from {
			total += s.SizeBytes
		}
	}
	lagMs, lagBytes := config.CopyLag()
	waits := lagMs != 0 && lagBytes != 0
	var out []Local
	for i, s := range segments {
		if s.EndOffset <= from {
			continue
		}
		total -= s.SizeBytes
		if i+1 == len(segments) || s.EndOffset > lastStable {
			break
		}
		age := nowMs - s.MaxTimestampMs
		oldEnough := lagMs > 0 && (age < 0 || age >= lagMs)
		farEnough := lagBytes > 0 && total >= lagBytes
		if waits && !oldEnough && !farEnough {
			break
		}
		out = append(out, s)
	}
	return out
}

// copyAll copies the eligible segments, one at a time, for one turn.
func (p *Pass) copyAll(ctx context.Context, lag *Lag) error {
	if !p.Config.RemoteStorageEnable || p.Config.RemoteLogCopyDisable || p.view.Deleting {
		p.note(lag, "copying is switched off")
		return nil
	}
	switch claimState, err := p.Owner.ClaimState(ctx); {
	case err != nil:
		return err
	case !claimState.MayCopy():
		p.note(lag, "this cluster does not own the store")
		return nil
	}
	if err := p.rollLocallyCleaned(ctx, lag); err != nil {
		return err
	}
	from, err := p.sourceOfCopies(ctx)
	if from == nil || err != nil {
		p.note(lag, "waits for the replica from which the first segments were copied")
		return err
	}
	due := Candidates(from.segments, p.line.End, p.leader.lastStable, p.Config, p.Env.Now().UnixMilli())
	p.note(lag, p.waitReason(due))
	turnIsOver := p.beginTurn()
	for _, s := range due {
		if p.isOutdated() {
			return errOutdated
		}
		if s.EndOffset <= p.line.End {
			continue // The last copy has closed a gap before segments that are remote already.
		}
		if err := p.limitFailedCopies(ctx, s, lag); err != nil {
			p.noteFailure(lag, err)
			return fmt.Errorf("copy segment %d of %s: %w", s.BaseOffset, p.name(), err)
		}
		if p.Env.Copying.Delay() > 0 {
			p.note(lag, "waits for remote.log.manager.copy.max.bytes.per.second")
		}
		if err := p.Env.Copying.Wait(ctx, s.SizeBytes); err != nil {
			return err
		}
		p.note(lag, p.waitReason(due))
		if err := p.copySegment(ctx, from, s); err != nil {
			p.noteFailure(lag, err)
			p.Env.Metrics.Of(p.Topic).CopyErrors.Add(1)
			return fmt.Errorf("copy segment %d of %s: %w", s.BaseOffset, p.name(), err)
		}
		before := p.line.End
		if err := p.reload(ctx); err != nil {
			return err
		}
		if p.line.End == before {
			return fmt.Errorf("segment %d of %s was copied, but is not in the history of its leader", s.BaseOffset, p.name())
		}
		if err := p.updateLeader(ctx, -1); err != nil {
			return err
		}
		// Only the first upload of a compacted log is read from another replica. Once it is complete, the next pass copies from the leader.
		firstUploadIsDone := from != &p.leader && p.line.End >= p.compaction().LocallyCleanedOffset
		// The pass counts as unfinished even after the last due segment, because more may have been closed during the copies.
		if turnIsOver() || firstUploadIsDone {
			p.unfinished = true
			p.note(lag, waitsForSlot)
			return nil
		}
		p.note(lag, p.waitReason(due))
	}
	return nil
}

// maxFailedCopies is how many failed copies of a segment may have leftovers in the store before further attempts are blocked.
// With Kafka's default file.delete.delay.ms, the first one's delay expires before the limit is reached.
const maxFailedCopies = 10

// limitFailedCopies blocks new copies of a segment while the store fails both uploads and deletions: each attempt leaves a record that
// must be kept, and possibly an object to delete.
func (p *Pass) limitFailedCopies(ctx context.Context, s Local, lag *Lag) error {
	if p.failedCopies(s) < maxFailedCopies {
		return nil
	}
	err := p.deleteStarted(ctx, lag)
	if again := p.reload(ctx); again != nil {
		return errors.Join(err, again)
	}
	if n := p.failedCopies(s); n >= maxFailedCopies {
		return errors.Join(fmt.Errorf("the leftovers of %d failed copies must be deleted first", n), err)
	}
	return nil
}

func (p *Pass) failedCopies(s Local) int {
	n := 0
	for e := range p.view.Segments.InState(remotelog.DeleteStarted) {
		if e.StartOffset == s.BaseOffset {
			n++
		}
	}
	return n
}

// waitReason is why closed segments are not remote yet.
func (p *Pass) waitReason(due []Local) string {
	switch n := len(p.leader.segments); {
	case len(due) > 0:
		return "being copied"
	case n > 1 && p.leader.segments[0].EndOffset > p.leader.lastStable:
		return "waits for the last stable offset"
	case n > 1:
		return "waits for remote.copy.lag.ms or remote.copy.lag.bytes"
	}
	return ""
}

// copySegment records the start of a copy, uploads the segment and records its completion.
func (p *Pass) copySegment(ctx context.Context, from *replica, s Local) error {
	id := p.Partition.TopicID
	d, err := from.node.DescribeSegment(ctx, &storagev1.DescribeSegmentRequest{
		MetadataOffset: p.MetadataOffset, TopicId: id[:], Partition: p.Partition.Partition, LeaderEpoch: p.leader.epoch, BaseOffset: s.BaseOffset,
		AnyReplica: from.anyRole,
	})
	if err != nil {
		return markLeaderError(err)
	}
	if d.GetSizeBytes() > math.MaxInt32 || d.GetEndOffset() != s.EndOffset || d.GetEndOffset() <= s.BaseOffset {
		return fmt.Errorf("%w has another segment at %d now: up to %d, %d bytes", ErrLeader, s.BaseOffset, d.GetEndOffset(), d.GetSizeBytes())
	}
	epochs, ok := from.log.SegmentEpochs(s.BaseOffset, s.EndOffset-1, storage.Epochs(d.GetEpochs()))
	if ok && s.BaseOffset < p.compaction().LocallyCleanedOffset {
		epochs = from.log.EpochsOfCompacted(s.BaseOffset, s.EndOffset-1)
	}
	segment := &remotelog.Segment{
		Topic: p.Topic, Partition: p.Partition, ID: p.Env.NewID(), StartOffset: s.BaseOffset, EndOffset: d.GetEndOffset() - 1, BrokerID: p.Env.BrokerID,
		MaxTimestampMs: d.GetMaxTimestampMs(), EventTimestampMs: p.Env.Now().UnixMilli(), LeaderEpochs: epochs, SizeBytes: int32(d.GetSizeBytes()),
		State: remotelog.CopyStarted, TxnIndexEmpty: len(d.GetTransactionIndex()) == 0,
	}
	if !ok || !p.leader.log.Shares(segment) {
		return fmt.Errorf("%w has a segment at %d that is not in its own history", ErrLeader, s.BaseOffset)
	}
	if err := p.Metadata.Write(ctx, segment); err != nil {
		return err
	}
	custom, err := p.store(ctx, from, segment, d)
	if err == nil {
		err = p.checkCustom(custom)
	}
	if err != nil {
		left := p.discard(ctx, segment, err)
		if left != nil || !errors.Is(err, errUploader) {
			return copyError(err, left)
		}
		p.Env.Logger.Warn("copying a segment from another zone", "partition", p.name(), "error", err)
		p.Uploader = nil
		return p.copySegment(ctx, from, s)
	}
	if err := p.update(ctx, segment.ID, remotelog.CopyFinished, custom); err != nil {
		return err
	}
	p.Env.Metrics.Of(p.Topic).CopyBytes.Add(d.GetSizeBytes())
	p.Env.Metrics.Of(p.Topic).Copies.Add(1)
	p.Env.Logger.Info("copied a segment to the remote tier", "partition", p.name(), "segment", segment.ID.String(), "offsets", offsetsOf(segment),
		"bytes", d.GetSizeBytes())
	return nil
}

func (p *Pass) checkCustom(custom []byte) error {
	if len(custom) > p.Env.MaxCustom {
		return fmt.Errorf("the store returned %d bytes of custom metadata, remote.log.metadata.custom.metadata.max.bytes allows %d", len(custom), p.Env.MaxCustom)
	}
	return nil
}

// copyError combines the error of a failed copy with left, the error of deleting its leftovers. It omits left if both are the same kind of
// store error, because an outage that fails both need not be reported twice.
func copyError(failed, left error) error {
	if kind := objectstore.KindName(left); kind != "none" && kind != "other" && kind == objectstore.KindName(failed) {
		return failed
	}
	return errors.Join(failed, left)
}

// discard removes a copy that has just failed, without a grace period. It needs no claim, because no other cluster knows the object.
func (p *Pass) discard(ctx context.Context, s *remotelog.Segment, failure error) error {
	if err := ctx.Err(); err != nil {
		return err // the next pass finds what is left
	}
	if err := p.update(ctx, s.ID, remotelog.DeleteStarted, nil); err != nil {
		return err
	}
	p.Env.Logger.Info("deleting what a failed copy has left", "partition", p.name(), "segment", s.ID.String(), "error", failure)
	return p.deleteNow(ctx, []remotestate.Entry{{Segment: s}})
}

// markLeaderError marks refusals that mean that the leader, or its log, is another one now.
func markLeaderError(err error) error {
	switch errcode.Of(err) {
	case errcode.NotLeaderOrFollower, errcode.FencedLeaderEpoch, errcode.UnknownLeaderEpoch, errcode.OffsetOutOfRange, errcode.UnknownTopicId,
		errcode.UnknownTopicOrPartition, errcode.NetworkException, errcode.BrokerNotAvailable:
		return fmt.Errorf("%w: %w", ErrLeader, err)
	}
	return err
}
