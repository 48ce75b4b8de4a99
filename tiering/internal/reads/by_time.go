package reads

import (
	"context"
	"slices"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
)

// FindOffset is part of the Tiering service.
func (s *Service) FindOffset(ctx context.Context, req *tieringv1.FindOffsetRequest) (*tieringv1.FindOffsetResponse, error) {
	p, err := s.deps.Ownership.Admit(ctx, req.GetTopicId(), req.GetPartition(), req.GetMetadataOffset())
	if err != nil {
		return nil, err
	}
	o, err := s.deps.Shards.Of(p)
	if err != nil {
		return nil, err
	}
	if err := s.takeSlot(ctx); err != nil {
		return nil, err
	}
	defer s.deps.Limits.Readers.Release()
	h, err := s.history(ctx, o, p, req.GetLeaderEpoch(), func(h *history) bool { return h.reaches(req.GetLocalLogStartOffset()) })
	if err != nil {
		return nil, err
	}
	found, ok, err := s.searchByTime(ctx, h, req)
	if err != nil {
		return nil, s.errorOfReadIn(ctx, o, h, req.GetLogStartOffset(), err)
	}
	if !ok || found.Offset >= req.GetLocalLogStartOffset() {
		return &tieringv1.FindOffsetResponse{}, nil
	}
	return &tieringv1.FindOffsetResponse{Found: true, Offset: found.Offset, TimestampMs: found.TimestampMs, LeaderEpoch: found.LeaderEpoch}, nil
}

// searchByTime searches the segments that start before the local log.
func (s *Service) searchByTime(ctx context.Context, h *history, req *tieringv1.FindOffsetRequest) (coldread.TimestampOffset, bool, error) {
	start := req.GetLogStartOffset()
	end := req.GetLocalLogStartOffset()
	if req.MaxTimestampAtLeastMs != nil {
		return s.searchNewest(ctx, h, start, end, req.GetMaxTimestampAtLeastMs())
	}
	for span, err := range h.line.SpansSince(start, req.GetTimestampMs(), s.deps.Store.Indexes().Loader(ctx)) {
		if span.First >= end {
			break
		}
		if err != nil {
			return coldread.TimestampOffset{}, false, err
		}
		found, ok, err := s.deps.Store.Reader().OffsetForTimestamp(ctx, []coldread.Segment{coldSegment(span)}, req.GetTimestampMs(), start)
		if ok || err != nil {
			return found, ok, err
		}
	}
	return coldread.TimestampOffset{}, false, nil
}

// searchNewest finds the record with the largest timestamp, if that reaches a bound. Only if the newest that the summaries know of has
// been deleted does it load the other index objects.
func (s *Service) searchNewest(ctx context.Context, h *history, start, end, atLeastMs int64) (coldread.TimestampOffset, bool, error) {
	for _, sinceMs := range slices.Compact([]int64{max(atLeastMs, h.line.MaxTimestampMs(start, end)), atLeastMs}) {
		var segments []coldread.Segment
		for span, err := range h.line.SpansSince(start, sinceMs, s.deps.Store.Indexes().Loader(ctx)) {
			if span.First >= end {
				break
			}
			if err != nil {
				return coldread.TimestampOffset{}, false, err
			}
			segments = append(segments, coldSegment(span))
		}
		found, ok, err := s.deps.Store.Reader().OffsetOfMaxTimestamp(ctx, segments, sinceMs, start)
		if ok || err != nil {
			return found, ok, err
		}
	}
	return coldread.TimestampOffset{}, false, nil
}
