package reads

import (
	"context"
	"errors"
	"fmt"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// A leader that was elected out of sync, or has lost its disk, may end below the partition's remote segments. Its appends would reuse
// their offsets, so it first asks where those segments end. The answer has the state in which its log can restart behind the newest one:
// the offsets, the leader epochs and the producers.

// FindEnd is part of the Tiering service. It needs the store only if the shard lists later segments. A failure of the store is then a
// part of the answer, because the caller takes an error for tiering being down, and may stop waiting.
func (s *Service) FindEnd(ctx context.Context, req *tieringv1.FindEndRequest) (*tieringv1.FindEndResponse, error) {
	id, ok := uuid.FromBytes(req.GetTopicId())
	if !ok {
		return nil, errcode.InvalidRequest.Errorf("a topic id has 16 bytes")
	}
	p := kafka.TopicIDPartition{TopicID: id, Partition: req.GetPartition()}
	if s.deps.View.Newest().Offset() < req.GetMetadataOffset() {
		if err := s.deps.View.Await(ctx, req.GetMetadataOffset()); err != nil {
			return nil, err
		}
	}
	o, err := s.deps.Shards.Of(p)
	if err != nil {
		return nil, err
	}
	view, err := o.View(ctx, p)
	if err != nil {
		return nil, err
	}
	resp := &tieringv1.FindEndResponse{}
	if view == nil || view.Deleting {
		return resp, nil
	}
	ctx, cancel := beforeDeadline(ctx)
	defer cancel()
	reason := s.findEnd(ctx, view, req, resp)
	if inspect.KindOf(reason).IsLoss() {
		s.deps.Checks.CheckSoon(p)
		if _, ofIndex := errors.AsType[*remotestate.IndexError](reason); ofIndex {
			reason = fmt.Errorf("%s: %w", report.RebuildingIndex, reason)
		}
	}
	if reason != nil {
		resp.Reason = reason.Error()
	}
	return resp, nil
}

// findEnd fills the response in, and returns why the log cannot go on behind the newest segment.
func (s *Service) findEnd(ctx context.Context, view *remotestate.View, req *tieringv1.FindEndRequest, resp *tieringv1.FindEndResponse) error {
	d := req.GetLog()
	log := &remotestate.Log{
		Epochs: storage.Epochs(d.GetEpochs()), Start: d.GetLogStartOffset(), LocalStart: d.GetLocalLogStartOffset(), End: d.GetLogEndOffset(),
	}
	line := remotestate.LineageOf(view.Segments, log)
	resp.StableOffset = line.RemoteEnd()
	// The segments beyond the log come newest first. If the newest is lost, the log is offered the next intact one, and lost says why.
	var lost error
	for e, err := range view.Segments.Beyond(log.End, req.GetLastEpoch(), s.deps.Store.Indexes().Loader(ctx)) {
		if s.wasCut(view.Partition, e.Segment) || lost != nil && e.EndOffset >= resp.GetEndOffset() {
			continue
		}
		resp.EndOffset = max(resp.GetEndOffset(), e.EndOffset+1)
		if err != nil {
			return err
		}
		if err := s.deps.Ownership.MayAskStore(ctx); err != nil {
			return err
		}
		x, err := s.stateBehind(ctx, e)
		if inspect.KindOf(err).IsLoss() {
			if lost == nil {
				lost = err
			}
			continue
		}
		if err != nil {
			return err
		}
		next, continues := log.ContinuedTo(e.Segment, x.LeaderEpochs, view.Segments)
		if !continues {
			resp.EndOffset = 0
			return nil
		}
		if err := s.confirmLocal(ctx, view, log, &next); err != nil {
			return fmt.Errorf("the leader may have the last copy of some records: %w", err)
		}
		resp.Start = &storagev1.TierDescription{
			LogStartOffset: next.Start, LocalLogStartOffset: next.End, Epochs: storage.ProtoEpochs(next.Epochs), ProducerSnapshot: x.ProducerSnapshot,
		}
		break
	}
	return lost
}

// stateBehind reads the epochs and the producers at a segment's end.
func (s *Service) stateBehind(ctx context.Context, e remotestate.Entry) (*objectstore.Indexes, error) {
	x, err := s.deps.Store.Manager().FetchIndexes(ctx, keeper.SegmentMetadata(&e))
	if key, keyErr := s.deps.Store.Manager().ObjectKey(keeper.SegmentMetadata(&e)); err != nil && keyErr == nil {
		err = objectstore.ExplainRefusal(ctx, s.deps.Ownership.Claims().Store, key, err)
	}
	if err == nil && len(x.LeaderEpochs) == 0 {
		err = fmt.Errorf("%w: the object has no leader epochs", objectstore.ErrCorrupt)
	}
	if err != nil {
		return nil, fmt.Errorf("offsets %d-%d: %w", e.StartOffset, e.EndOffset, err)
	}
	return x, nil
}

// wasCut reports whether a segment is from a partition's time as a mirror, but lies beyond the record at which that has ended.
func (s *Service) wasCut(p kafka.TopicIDPartition, segment *remotelog.Segment) bool {
	t := s.deps.View.Newest().Mirrors().Topic(p.TopicID)
	if t == nil || t.IsMirror() {
		return false
	}
	own := t.Partitions[p.Partition]
	epoch := remotestate.LastEpoch(segment)
	return own.End != nil && epoch < own.SealEpoch && (epoch > own.End.Epoch || segment.EndOffset >= own.End.Offset)
}

// confirmLocal checks that the store has the leader's local records. The leader drops them when it restarts its log as next.
func (s *Service) confirmLocal(ctx context.Context, view *remotestate.View, log, next *remotestate.Log) error {
	line := remotestate.LineageOf(view.Segments, next)
	c := confirmation{server: s, partition: view.Partition, next: max(log.LocalStart, next.Start)}
	for c.next < log.End {
		spans, err := c.nextSpans(ctx, &line, log.End)
		if len(spans) == 0 {
			if err != nil {
				return err
			}
			return fmt.Errorf("no remote segment has offset %d", c.next)
		}
		for i, err := range c.ask(ctx, spans) {
			if err != nil {
				return fmt.Errorf("offsets %d-%d: %w", spans[i].StartOffset, spans[i].EndOffset, err)
			}
			c.next = spans[i].Last + 1
		}
	}
	return nil
}
