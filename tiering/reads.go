package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/mem"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/stopwatch"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/services/lib/storagerpc"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// reads holds the state for cold reads.
type reads struct {
	// waiting counts reads that want a slot (remote.log.reader.threads).
	waiting atomic.Int64

	mu sync.Mutex
	// logs caches the leaders' logs as last seen by a pass or read.
	logs map[kafka.TopicIDPartition]*history
}

// history is a partition's remote part in a leader's history. It is immutable.
type history struct {
	log   remotestate.Log
	epoch int32
	// view is the view that line was built from.
	view *remotestate.View
	line remotestate.Lineage
}

// learn caches a leader's description of its log, unless a newer leader's is already cached.
func (r *reads) learn(p kafka.TopicIDPartition, log remotestate.Log, epoch int32) *history {
	h := &history{log: log, epoch: epoch}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.logs == nil {
		r.logs = map[kafka.TopicIDPartition]*history{}
	}
	if known := r.logs[p]; known == nil || known.epoch <= epoch {
		r.logs[p] = h
	}
	return h
}

// keep evicts all partitions except the given ones. A read may have cached one that this instance no longer owned.
func (r *reads) keep(ours map[kafka.TopicIDPartition]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.logs, func(p kafka.TopicIDPartition, _ *history) bool { return !ours[p] })
}

func (r *reads) known(p kafka.TopicIDPartition) *history {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.logs[p]
}

// of returns the history with the segments of a view.
func (r *reads) of(p kafka.TopicIDPartition, h *history, view *remotestate.View) *history {
	if h.view == view {
		return h
	}
	next := &history{log: h.log, epoch: h.epoch, view: view, line: remotestate.LineageOf(view.Segments, &h.log)}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.logs[p] == h {
		r.logs[p] = next
	}
	return next
}

// usable returns what is known of a partition, if it is of a leader not before the one of an epoch and fits; otherwise nil.
func (r *reads) usable(p kafka.TopicIDPartition, view *remotestate.View, leaderEpoch int32, fits func(*history) bool) *history {
	h := r.known(p)
	if h == nil || h.epoch < leaderEpoch {
		return nil
	}
	if h = r.of(p, h, view); !fits(h) {
		return nil
	}
	return h
}

// holds reports whether an offset is in the history's segments, in the epoch that the reader's leader has there.
func (h *history) holds(offset int64, epoch int32) bool {
	next, epochs, ok := h.line.Next(offset)
	if !ok || next != offset {
		return false
	}
	return epoch < 0 || epoch == remotestate.EpochAt(epochs, offset) || epoch == remotestate.EpochAt(h.log.Epochs, offset)
}

// serves is holds for the history that historyOfRead has returned. A follower of that history's own leader may have any of the past
// epochs at an offset without a record.
func (h *history) serves(req *tieringv1.ReadRequest) bool {
	if req.GetLeaderEpoch() == h.epoch && req.GetEpoch() <= remotestate.EpochAt(h.log.Epochs, h.log.End) {
		return h.holds(req.GetFetchOffset(), -1)
	}
	return h.holds(req.GetFetchOffset(), req.GetEpoch())
}

// errNotCached ends the segments of a read at an index object that only its read-ahead would need.
var errNotCached = errors.New("the index object is not cached")

// segmentsFrom returns the segments that a read of an offset may reach: at least one, if the history holds that. It loads only the
// index object of the first.
func (s *Server) segmentsFrom(ctx context.Context, h *history, offset int64, maxBytes int32) (_ []coldread.Segment, failure error) {
	first := true
	load := func(o *remotelog.IndexObject) (remotelog.Rows, error) {
		if first {
			return s.indexes.Loader(ctx)(o)
		}
		if rows, ok := s.indexes.Cached(o.ID); ok {
			return rows, nil
		}
		return remotelog.Rows{}, errNotCached
	}
	segments := s.reader.Reachable(func(yield func(coldread.Segment) bool) {
		for span, err := range h.line.Spans(offset, load) {
			if err != nil && first {
				failure = err
			}
			if err != nil || !yield(coldSegment(span)) {
				return
			}
			first = false
		}
	}, int(maxBytes))
	if len(segments) == 0 && failure == nil {
		failure = fmt.Errorf("%w: the index object for offset %d does not list it", objectstore.ErrCorrupt, offset)
	}
	return segments, failure
}

func coldSegment(s remotestate.Span) coldread.Segment {
	return coldread.Segment{SegmentMetadata: keeper.SegmentMetadata(&s.Entry), FirstOffset: s.First, LastOffset: s.Last}
}

// reaches reports whether the history is recent enough to have every remote segment below an offset.
func (h *history) reaches(offset int64) bool {
	return max(h.log.LocalStart, h.line.RemoteEnd()) >= offset
}

// service is the gRPC side of a Server.
type service struct{ s *Server }

// history finds the remote part of a partition, and asks the leader again where what is known does not fit.
func (s *Server) history(ctx context.Context, o ownedShard, p kafka.TopicIDPartition, leaderEpoch int32, fits func(*history) bool) (*history, error) {
	view, err := o.View(ctx, p)
	if err != nil {
		return nil, err
	}
	if view == nil {
		view = &remotestate.View{Partition: p}
	}
	if h := s.reads.usable(p, view, leaderEpoch, fits); h != nil {
		return h, nil
	}
	log, epoch, err := s.lookup(ctx, p)
	if err != nil {
		return nil, errcode.LeaderNotAvailable.Wrap(err)
	}
	return s.reads.of(p, s.reads.learn(p, log, epoch), view), nil
}

// admit checks a request's partition, and catches up with the sender's metadata.
func (s *Server) admit(ctx context.Context, topicID []byte, partition int32, metadataOffset int64) (kafka.TopicIDPartition, error) {
	id, ok := uuid.FromBytes(topicID)
	p := kafka.TopicIDPartition{TopicID: id, Partition: partition}
	switch wrongStore := s.wrongStore(); {
	case !ok:
		return p, errcode.InvalidRequest.Errorf("a topic id has 16 bytes")
	case !s.settings.enabled:
		return p, errcode.NotCoordinator.Errorf("remote.log.storage.system.enable is not set here")
	case !s.opened.Load():
		return p, errcode.NotCoordinator.Errorf("the instance is starting or stopping")
	case wrongStore != nil:
		return p, errcode.NotCoordinator.Wrap(wrongStore)
	case s.deps.Metadata.Image().Offset() < metadataOffset:
		return p, s.deps.Metadata.Await(ctx, metadataOffset)
	}
	return p, nil
}

// takeSlot waits for one of the readers' slots.
func (s *Server) takeSlot(ctx context.Context) error {
	defer s.reads.waiting.Add(-1)
	if s.reads.waiting.Add(1) > int64(s.settings.pending) {
		return errcode.ThrottlingQuotaExceeded.Errorf("remote.log.reader.max.pending.tasks reads are already waiting")
	}
	return s.settings.limits.readers.Acquire(ctx)
}

// maxSlotTime is how long a read holds its slot. After that it is only waiting for the store, and must not keep cached data from
// other readers.
const maxSlotTime = 500 * time.Millisecond

// Read is part of the Tiering service.
func (g service) Read(ctx context.Context, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	s := g.s
	ctx, watch := stopwatch.StartIf(ctx, req.GetTimed())
	p, err := s.admit(ctx, req.GetTopicId(), req.GetPartition(), req.GetMetadataOffset())
	if err != nil {
		return nil, err
	}
	o, err := s.find(p)
	owned := err == nil
	if !owned && !req.GetAnyInstance() {
		return nil, err
	}
	if err := s.takeSlot(ctx); err != nil {
		return nil, err
	}
	release := sync.OnceFunc(s.settings.limits.readers.Release)
	defer release()
	defer time.AfterFunc(maxSlotTime, release).Stop()
	watch.Lap("queue")
	counters := s.countersOf(p)
	counters.Fetches.Add(1)
	var resp *storagerpc.TierRead
	if owned {
		resp, err = s.read(ctx, o, p, req)
	} else {
		resp, err = s.readForOwner(ctx, p, req)
	}
	switch {
	case err == nil:
		resp.Timing = watch.Stop("read", s.config.NodeID)
		counters.FetchBytes.Add(int64(resp.Records.Len()))
	case !owned: // The owner is asked next, and counts the error.
	case ctx.Err() == nil && errcode.Of(err) != errcode.OffsetOutOfRange && errcode.Of(err) != errcode.CoordinatorLoadInProgress:
		counters.FetchErrors.Add(1)
	}
	return resp, err
}

// countersOf returns the counters of a partition's topic.
func (s *Server) countersOf(p kafka.TopicIDPartition) *keeper.Counters {
	if topic := s.image.Load().Topic(p.TopicID); topic != nil {
		return s.env.Metrics.Of(topic.Name)
	}
	return &keeper.Counters{} // it has just been deleted
}

// historyOfRead returns the history of the leader that was asked: two leaders' histories may diverge after a common offset. It must
// also reach the local log, or abort markers in between would be missed.
func (s *Server) historyOfRead(ctx context.Context, o ownedShard, p kafka.TopicIDPartition, req *tieringv1.ReadRequest) (*history, error) {
	return s.history(ctx, o, p, req.GetLeaderEpoch(), func(h *history) bool {
		return h.holds(req.GetFetchOffset(), req.GetEpoch()) && h.reaches(req.GetLimitOffset())
	})
}

func (s *Server) read(ctx context.Context, o ownedShard, p kafka.TopicIDPartition, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	offset := req.GetFetchOffset()
	h, err := s.historyOfRead(ctx, o, p, req)
	if err != nil {
		return nil, err
	}
	if !h.serves(req) {
		if offset, err = s.gapEnd(p, h, req); err != nil {
			return nil, err
		}
		if !h.holds(offset, -1) || offset == req.GetLimitOffset() {
			return h.skip(req.GetFetchOffset(), offset), nil // The next record is local.
		}
	}
	segments, err := s.segmentsFrom(ctx, h, offset, req.GetMaxBytes())
	if err != nil {
		return nil, s.readFailed(ctx, o, p, offset, err)
	}
	stopwatch.From(ctx).Lap("locate")
	got, err := s.readSegments(ctx, segments, offset, req)
	if err == nil && !got.AbortedComplete {
		err = s.addLaterAborts(ctx, got, h, offset, segments[len(segments)-1].LastOffset+1)
	}
	if err != nil {
		return nil, s.readFailed(ctx, o, p, offset, err)
	}
	if foundOnlyHole(got, offset) {
		return h.skip(req.GetFetchOffset(), min(got.NextOffset, cmp.Or(req.GetLimitOffset(), got.NextOffset))), nil
	}
	return tierRead(got), nil
}

// foundOnlyHole reports whether compaction has left no batch between a read's offset and its end.
func foundOnlyHole(got *coldread.ReadResult, offset int64) bool {
	return got.Records.Len() == 0 && got.WithheldBytes == 0 && got.NextOffset > offset
}

// skip returns an empty batch, which takes a consumer from one offset to a later one.
func (h *history) skip(from, to int64) *storagerpc.TierRead {
	batch := recordbatch.EmptyBatch(from, to-1, remotestate.EpochAt(h.log.Epochs, to-1))
	return &storagerpc.TierRead{Records: storage.Records{Buffers: mem.BufferSlice{mem.SliceBuffer(batch)}}, EndOffset: recordbatch.Header(batch).NextOffset()}
}

func (s *Server) readSegments(ctx context.Context, segments []coldread.Segment, offset int64, req *tieringv1.ReadRequest) (*coldread.ReadResult, error) {
	return s.reader.Read(ctx, coldread.ReadRequest{
		Segments: segments, Offset: offset, LimitOffset: req.GetLimitOffset(), ReadCommitted: req.GetReadCommitted(),
		MaxBytes: int(req.GetMaxBytes()), MinOneBatch: req.GetMinOne(), MaxFirstBatchBytes: int(req.GetMaxFirstBatchBytes()),
		NoReadAhead: req.GetNoReadAhead(),
	})
}

func tierRead(got *coldread.ReadResult) *storagerpc.TierRead {
	return &storagerpc.TierRead{
		Records: got.Records, AbortedTransactions: got.AbortedTransactions, EndOffset: got.NextOffset, WithheldBytes: int32(got.WithheldBytes),
	}
}

// addLaterAborts adds the transactions whose abort markers are beyond the segments of a read. On failure it releases the records.
func (s *Server) addLaterAborts(ctx context.Context, got *coldread.ReadResult, h *history, offset, searched int64) error {
	for span, err := range h.line.SpansWithAborts(searched, s.indexes.Loader(ctx)) {
		if err != nil {
			got.Records.Release()
			return err
		}
		aborted, complete, err := s.reader.AbortedTransactions(ctx, []coldread.Segment{coldSegment(span)}, offset, got.NextOffset)
		if err != nil {
			got.Records.Release()
			return err
		}
		got.AbortedTransactions = append(got.AbortedTransactions, aborted...)
		if complete {
			break
		}
	}
	return nil
}

// gapEnd returns where a reader continues whose offset is in no remote segment. Only gaps that a pass has confirmed are skipped.
func (s *Server) gapEnd(p kafka.TopicIDPartition, h *history, req *tieringv1.ReadRequest) (int64, error) {
	offset, end := req.GetFetchOffset(), cmp.Or(req.GetLimitOffset(), h.log.LocalStart)
	if next, _, ok := h.line.Next(offset); ok {
		end = min(end, next)
	}
	if offset < h.log.Start || offset >= end || h.view.Segments.Overlaps(offset, end) {
		return 0, errcode.OffsetOutOfRange.Errorf("The remote tier has no record at offset %d of epoch %d.", offset, req.GetEpoch())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tasks[p]
	if t == nil || offset >= t.lag.LostBelow {
		return 0, errcode.CoordinatorLoadInProgress.Errorf("offset %d is in no remote segment; the next pass decides whether it is lost", offset)
	}
	return min(end, t.lag.LostBelow), nil
}

// readFailed chooses the error code of a failed read, which the reader has logged. An unreadable object is UNKNOWN_SERVER_ERROR,
// as in Kafka; an outage gets a code that every client retries. So does an index object, which may just have been replaced, and which
// the next pass rebuilds if it is lost, and a segment that is about to be repaired.
func (s *Server) readFailed(ctx context.Context, o ownedShard, p kafka.TopicIDPartition, offset int64, err error) error {
	_, ofIndex := errors.AsType[*remotestate.IndexError](err)
	switch {
	case ctx.Err() != nil:
		return err
	case ofIndex, errors.Is(err, objectstore.ErrTransient), errors.Is(err, objectstore.ErrThrottled):
		return errcode.KafkaStorageError.Wrap(err)
	case errors.Is(err, objectstore.ErrNotFound):
		// The segment may have expired during the read.
		h, again := s.history(ctx, o, p, -1, func(h *history) bool { return h.holds(offset, -1) })
		if again == nil && offset < h.log.Start {
			return errcode.OffsetOutOfRange.Wrap(err)
		}
	}
	if repairable := s.suspectRead(ctx, p, offset, err); repairable {
		return errcode.KafkaStorageError.Wrap(err)
	}
	return errcode.UnknownServerError.Wrap(err)
}

// FindOffset is part of the Tiering service.
func (g service) FindOffset(ctx context.Context, req *tieringv1.FindOffsetRequest) (*tieringv1.FindOffsetResponse, error) {
	s := g.s
	p, err := s.admit(ctx, req.GetTopicId(), req.GetPartition(), req.GetMetadataOffset())
	if err != nil {
		return nil, err
	}
	o, err := s.find(p)
	if err != nil {
		return nil, err
	}
	if err := s.takeSlot(ctx); err != nil {
		return nil, err
	}
	defer s.settings.limits.readers.Release()
	h, err := s.history(ctx, o, p, req.GetLeaderEpoch(), func(h *history) bool { return h.reaches(req.GetLocalLogStartOffset()) })
	if err != nil {
		return nil, err
	}
	found, ok, err := s.searchByTime(ctx, h, req)
	if err != nil {
		return nil, s.readFailed(ctx, o, p, req.GetLogStartOffset(), err)
	}
	if !ok || found.Offset >= req.GetLocalLogStartOffset() {
		return &tieringv1.FindOffsetResponse{}, nil
	}
	return &tieringv1.FindOffsetResponse{Found: true, Offset: found.Offset, TimestampMs: found.TimestampMs, LeaderEpoch: found.LeaderEpoch}, nil
}

// searchByTime searches the segments that start before the local log.
func (s *Server) searchByTime(ctx context.Context, h *history, req *tieringv1.FindOffsetRequest) (coldread.TimestampOffset, bool, error) {
	start, end := req.GetLogStartOffset(), req.GetLocalLogStartOffset()
	if req.MaxTimestampAtLeastMs != nil {
		return s.searchNewest(ctx, h, start, end, req.GetMaxTimestampAtLeastMs())
	}
	for span, err := range h.line.SpansSince(start, req.GetTimestampMs(), s.indexes.Loader(ctx)) {
		if span.First >= end {
			break
		}
		if err != nil {
			return coldread.TimestampOffset{}, false, err
		}
		if found, ok, err := s.reader.OffsetForTimestamp(ctx, []coldread.Segment{coldSegment(span)}, req.GetTimestampMs(), start); ok || err != nil {
			return found, ok, err
		}
	}
	return coldread.TimestampOffset{}, false, nil
}

// searchNewest finds the record with the largest timestamp, if that reaches a bound. Only if the newest that the summaries know of has
// been deleted does it load the other index objects.
func (s *Server) searchNewest(ctx context.Context, h *history, start, end, atLeastMs int64) (coldread.TimestampOffset, bool, error) {
	for _, sinceMs := range slices.Compact([]int64{max(atLeastMs, h.line.MaxTimestampMs(start, end)), atLeastMs}) {
		var segments []coldread.Segment
		for span, err := range h.line.SpansSince(start, sinceMs, s.indexes.Loader(ctx)) {
			if span.First >= end {
				break
			}
			if err != nil {
				return coldread.TimestampOffset{}, false, err
			}
			segments = append(segments, coldSegment(span))
		}
		if found, ok, err := s.reader.OffsetOfMaxTimestamp(ctx, segments, sinceMs, start); ok || err != nil {
			return found, ok, err
		}
	}
	return coldread.TimestampOffset{}, false, nil
}
