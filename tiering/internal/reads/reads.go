// Package reads answers for the remote tier: it reads records, finds offsets, and confirms objects before local deletions.
// It owns what is known of the leaders' histories. It must never change the metadata or the store.
package reads

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/stopwatch"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/checks/continuous"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
	"chancery.example/chancery.git/tiering/internal/openstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/remotestate"
	"chancery.example/chancery.git/tiering/internal/replicas"
	"chancery.example/chancery.git/tiering/internal/settings"
)

// Deps are what a Service uses.
type Deps struct {
	Settings  *settings.Settings
	Limits    *settings.Limits
	View      *clusterview.View
	Replicas  *replicas.Finder
	Store     *openstore.Holder
	Shards    *metashards.Set
	Ownership *ownership.Tracker
	Passes    *passes.Scheduler
	Checks    *continuous.Checker
	Peers     *tieringclient.Client
}

// Service is the Tiering service, and the reading part of the Peers service.
type Service struct {
	deps Deps

	// waiting counts reads that want a slot (remote.log.reader.threads).
	waiting   atomic.Int64
	histories histories
	borrowed  borrowed
}

// New returns a service that knows no history yet.
func New(deps Deps) *Service { return &Service{deps: deps} }

// Waiting returns how many reads wait for a slot.
func (s *Service) Waiting() int64 { return s.waiting.Load() }

// Learn takes a leader's description of its log.
func (s *Service) Learn(p kafka.TopicIDPartition, log remotestate.Log, leaderEpoch int32) {
	s.histories.learn(p, log, leaderEpoch)
}

// Follow takes the partitions that the instance manages, and forgets the histories of the others.
func (s *Service) Follow(managed []passes.Job) {
	ours := make(map[kafka.TopicIDPartition]bool, len(managed))
	for _, j := range managed {
		ours[j.Partition] = true
	}
	s.histories.keep(ours)
}

// ExpireBorrowed evicts the segments of other owners that are not read any more, until the context ends.
func (s *Service) ExpireBorrowed(ctx context.Context) {
	s.borrowed.expire(ctx, s.deps.Store.Reader().Forget)
}

// errNotCached ends the segments of a read at an index object that only its read-ahead would need.
var errNotCached = errors.New("the index object is not cached")

// segmentsFrom returns the segments that a read of an offset may reach: at least one, if the history holds that. It loads only the
// index object of the first.
func (s *Service) segmentsFrom(ctx context.Context, h *history, offset int64, maxBytes int32) (_ []coldread.Segment, failure error) {
	first := true
	load := func(o *remotelog.IndexObject) (remotelog.Rows, error) {
		if first {
			return s.deps.Store.Indexes().Loader(ctx)(o)
		}
		if rows, ok := s.deps.Store.Indexes().Cached(o.ID); ok {
			return rows, nil
		}
		return remotelog.Rows{}, errNotCached
	}
	segments := s.deps.Store.Reader().Reachable(func(yield func(coldread.Segment) bool) {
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

// takeSlot waits for one of the readers' slots.
func (s *Service) takeSlot(ctx context.Context) error {
	defer s.waiting.Add(-1)
	if s.waiting.Add(1) > int64(s.deps.Settings.Pending) {
		return errcode.ThrottlingQuotaExceeded.Errorf("remote.log.reader.max.pending.tasks reads are already waiting")
	}
	return s.deps.Limits.Readers.Acquire(ctx)
}

// maxSlotTime is how long a read holds its slot. After that it is only waiting for the store, and must not keep cached data from
// other readers.
const maxSlotTime = 500 * time.Millisecond

// Read is part of the Tiering service.
func (s *Service) Read(ctx context.Context, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	ctx, watch := stopwatch.StartIf(ctx, req.GetTimed())
	p, err := s.deps.Ownership.Admit(ctx, req.GetTopicId(), req.GetPartition(), req.GetMetadataOffset())
	if err != nil {
		return nil, err
	}
	o, err := s.deps.Shards.Of(p)
	owned := err == nil
	if !owned && !req.GetAnyInstance() {
		return nil, err
	}
	if err := s.takeSlot(ctx); err != nil {
		return nil, err
	}
	release := sync.OnceFunc(s.deps.Limits.Readers.Release)
	defer release()
	defer time.AfterFunc(maxSlotTime, release).Stop()
	watch.Lap("queue")
	counters := s.CountersOf(p)
	counters.Fetches.Add(1)
	var resp *storagerpc.TierRead
	if owned {
		resp, err = s.read(ctx, o, p, req)
	} else {
		resp, err = s.readForOwner(ctx, p, req)
	}
	switch {
	case err == nil:
		resp.Timing = watch.Stop("read", s.deps.Settings.NodeID)
		counters.FetchBytes.Add(int64(resp.Records.Len()))
	case !owned: // The owner is asked next, and counts the error.
	case ctx.Err() == nil && errcode.Of(err) != errcode.OffsetOutOfRange && errcode.Of(err) != errcode.CoordinatorLoadInProgress:
		counters.FetchErrors.Add(1)
	}
	return resp, err
}

// CountersOf returns the counters of a partition's topic.
func (s *Service) CountersOf(p kafka.TopicIDPartition) *keeper.Counters {
	if topic := s.deps.View.Newest().Topic(p.TopicID); topic != nil {
		return s.deps.Passes.CountersOf(topic.Name)
	}
	return &keeper.Counters{} // it has just been deleted
}

func (s *Service) read(ctx context.Context, o metashards.Shard, p kafka.TopicIDPartition, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	offset := req.GetFetchOffset()
	h, err := s.historyOfRead(ctx, o, p, req)
	if err != nil {
		return nil, err
	}
	// The limit is the replica's local start. A replica deletes all that it has compacted itself at once, but a crash may have interrupted
	// that. Its remaining records must not follow the remote ones, which may be another replica's; see keeper/first_upload.go.
	if limit := req.GetLimitOffset(); h.log.Start < limit && limit < h.view.Segments.Compaction().LocallyCleanedOffset {
		return nil, errcode.KafkaStorageError.Errorf("the replica has yet to delete the rest of what it has compacted itself, from offset %d on", limit)
	}
	if !h.serves(req) {
		offset, err = s.gapEnd(p, h, req)
		if err != nil {
			return nil, err
		}
		if !h.holds(offset, -1) || offset == req.GetLimitOffset() {
			return h.skip(req.GetFetchOffset(), offset), nil // The next record is local.
		}
	}
	segments, err := s.segmentsFrom(ctx, h, offset, req.GetMaxBytes())
	if err != nil {
		return nil, s.ErrorOfRead(ctx, o, p, offset, err)
	}
	stopwatch.From(ctx).Lap("locate")
	got, err := s.readWithAborts(ctx, h, segments, offset, req)
	if err != nil && req.GetReadCommitted() && !objectstore.MayRetry(err) && ctx.Err() == nil {
		// A transaction in the read may end in a lost segment. The batches before that transaction can still be read, one at a time.
		req = proto.CloneOf(req)
		req.LimitOffset = offset + 1
		got, err = s.readWithAborts(ctx, h, segments, offset, req)
	}
	if err != nil {
		return nil, s.errorOfReadIn(ctx, o, h, offset, err)
	}
	if foundOnlyHole(got, offset) {
		return h.skip(req.GetFetchOffset(), min(got.NextOffset, cmp.Or(req.GetLimitOffset(), got.NextOffset))), nil
	}
	return tierRead(got), nil
}

func (s *Service) readWithAborts(ctx context.Context, h *history, segments []coldread.Segment, offset int64, req *tieringv1.ReadRequest,
) (*coldread.ReadResult, error) {
	got, err := s.readSegments(ctx, segments, offset, req)
	if err == nil && !got.AbortedComplete {
		err = s.addLaterAborts(ctx, got, h, offset, segments[len(segments)-1].LastOffset+1)
	}
	return got, err
}

// foundOnlyHole reports whether compaction has left no batch between a read's offset and its end. The consumer then gets an empty batch for
// that range, or it would ask for the same offset for ever.
func foundOnlyHole(got *coldread.ReadResult, offset int64) bool {
	return got.Records.Len() == 0 && got.WithheldBytes == 0 && got.NextOffset > offset
}

// skip returns an empty batch, which takes a consumer from one offset to a later one.
func (h *history) skip(from, to int64) *storagerpc.TierRead {
	batch := recordbatch.EmptyBatch(from, to-1, remotestate.EpochAt(h.log.Epochs, to-1))
	return &storagerpc.TierRead{Records: storage.Records{Buffers: mem.BufferSlice{mem.SliceBuffer(batch)}}, EndOffset: recordbatch.Header(batch).NextOffset()}
}

func (s *Service) readSegments(ctx context.Context, segments []coldread.Segment, offset int64, req *tieringv1.ReadRequest) (*coldread.ReadResult, error) {
	return s.deps.Store.Reader().Read(ctx, coldread.ReadRequest{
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
func (s *Service) addLaterAborts(ctx context.Context, got *coldread.ReadResult, h *history, offset, searched int64) error {
	for span, err := range h.line.SpansWithAborts(searched, s.deps.Store.Indexes().Loader(ctx)) {
		var aborted []storage.AbortedTransaction
		var complete bool
		if err == nil {
			aborted, complete, err = s.deps.Store.Reader().AbortedTransactions(ctx, []coldread.Segment{coldSegment(span)}, offset, got.NextOffset)
		}
		if err != nil && !objectstore.MayRetry(err) && s.transactionsEndBefore(ctx, h, got.NextOffset, span.First) {
			return nil
		}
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

// transactionsEndBefore reports whether all transactions that began below the offset below have ended before the offset lost, where an
// unreadable segment begins. A read then does without that segment's aborts, so one lost segment does not hide the intact ones before it. The
// evidence is the producer snapshots of two segments: the one with the read's last offset, and the last before the lost one.
func (s *Service) transactionsEndBefore(ctx context.Context, h *history, below, lost int64) bool {
	var segments []coldread.Segment
	for _, offset := range []int64{below - 1, lost - 1} {
		for span, err := range h.line.Spans(offset, s.deps.Store.Indexes().Loader(ctx)) {
			if err == nil && span.Last < lost {
				segments = append(segments, coldSegment(span))
			}
			break
		}
	}
	return s.deps.Store.Reader().TransactionsEndIn(ctx, segments, below)
}

// gapEnd returns where a reader continues whose offset is in no remote segment. Only gaps that a pass has confirmed are skipped.
func (s *Service) gapEnd(p kafka.TopicIDPartition, h *history, req *tieringv1.ReadRequest) (int64, error) {
	offset := req.GetFetchOffset()
	end := cmp.Or(req.GetLimitOffset(), h.log.LocalStart)
	if next, _, ok := h.line.Next(offset); ok {
		end = min(end, next)
	}
	if offset < h.log.Start || offset >= end || h.view.Segments.Overlaps(offset, end) {
		return 0, errcode.OffsetOutOfRange.Errorf("The remote tier has no record at offset %d of epoch %d.", offset, req.GetEpoch())
	}
	lostBelow := s.deps.Passes.Of(p).Lag.LostBelow
	if offset >= lostBelow {
		return 0, errcode.CoordinatorLoadInProgress.Errorf("offset %d is in no remote segment; the next pass decides whether it is lost", offset)
	}
	return min(end, lostBelow), nil
}

// errorOfReadIn is ErrorOfRead for a read that has used the history h. If an object was not found, and the segments of a compacted partition
// have changed since h, a round may have replaced that object. The error is then retriable and raises no suspicion. The next read either finds
// the new segment, or shows a real loss.
func (s *Service) errorOfReadIn(ctx context.Context, o metashards.Shard, h *history, offset int64, failure error) error {
	p := h.view.Partition
	now, err := o.View(ctx, p)
	if err != nil || now == nil || now == h.view || now.Segments.Compaction().GoalOffset == 0 || !errors.Is(failure, objectstore.ErrNotFound) {
		return s.ErrorOfRead(ctx, o, p, offset, failure)
	}
	for _, f := range s.deps.Store.Reader().Failures() {
		if f.Segment.TopicID != p.TopicID || f.Segment.Partition != p.Partition {
			continue
		}
		e, found, err := now.Segments.Find(f.Segment.ID, f.Segment.BaseOffset, s.deps.Store.Indexes().Loader(ctx))
		if err == nil && (!found || e.State != remotelog.CopyFinished) {
			s.deps.Store.Reader().Forget(f.Segment)
		}
	}
	return errcode.KafkaStorageError.Wrap(failure)
}

// ErrorOfRead chooses the error code of a failed read, which the reader has logged. An unreadable object is UNKNOWN_SERVER_ERROR, as in Kafka.
//
// Failures that should pass get KAFKA_STORAGE_ERROR, which every client retries: an outage of the store, a segment that is about to be
// repaired, and any failure of an index object, which may just have been replaced, and which the next pass rebuilds if it is lost.
func (s *Service) ErrorOfRead(ctx context.Context, o metashards.Shard, p kafka.TopicIDPartition, offset int64, err error) error {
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
	if repairable := s.deps.Checks.SuspectRead(ctx, p, offset, err); repairable {
		return errcode.KafkaStorageError.Wrap(err)
	}
	return errcode.UnknownServerError.Wrap(err)
}
