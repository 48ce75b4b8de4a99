package reads

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// An object can vanish after its upload. So before local retention deletes a segment, the replica asks tiering to confirm that the store
// still has those records. This file answers by reading the footer of each object that has them. A fault goes to the continuous check,
// which repairs the object while the replica still has its copy.

// footersAtOnce is how many objects one call asks for at a time.
const footersAtOnce = 16

// Confirm is part of the Tiering service. It returns the offset up to which the store has a replica's records, and the reason if that is
// short of the requested end. It remembers no answer: the replica that asks last has the last copy, and the object may have gone since
// another has asked. A remembered answer would save only two GETs.
func (s *Service) Confirm(ctx context.Context, req *tieringv1.ConfirmRequest) (*tieringv1.ConfirmResponse, error) {
	p, err := s.deps.Ownership.Admit(ctx, req.GetTopicId(), req.GetPartition(), req.GetMetadataOffset())
	if err != nil {
		return nil, err
	}
	o, err := s.deps.Shards.Of(p)
	if err != nil {
		return nil, err
	}
	from := req.GetFromOffset()
	end := req.GetEndOffset()
	h, err := s.history(ctx, o, p, req.GetLeaderEpoch(), func(h *history) bool { return h.holds(from, -1) && h.line.End >= end })
	if err != nil {
		return nil, err
	}
	state := h.view.Segments.Compaction()
	if !remotestate.MayLeaveDisk(state, from, end) {
		return &tieringv1.ConfirmResponse{
			ConfirmedOffset: from, Presence: tieringv1.Presence_PRESENCE_UNKNOWN, LocallyCleanedOffset: state.LocallyCleanedOffset,
			Reason: fmt.Sprintf("the replicas have compacted the offsets below %d, so those leave a disk only together", state.LocallyCleanedOffset),
		}, nil
	}
	ctx, cancel := beforeDeadline(ctx)
	defer cancel()
	suspects, err := s.deps.Checks.SuspectsOf(ctx, o, p)
	if err != nil {
		return nil, err
	}
	c := confirmation{server: s, partition: p, suspects: suspects, from: from, next: max(from, h.log.Start)}
	shared := h.sharedUntil(storage.Epochs(req.GetEpochs()), c.next, end)
	err = c.advance(ctx, h, shared)
	resp := &tieringv1.ConfirmResponse{
		ConfirmedOffset: min(c.next, end), Presence: tieringv1.Presence_PRESENCE_UNKNOWN, LocallyCleanedOffset: state.LocallyCleanedOffset,
	}
	switch {
	case c.next >= end:
		resp.Presence = tieringv1.Presence_PRESENCE_PRESENT
	case c.awaitsRepair:
		resp.Presence = tieringv1.Presence_PRESENCE_MISSING
		resp.Reason = err.Error()
	case err != nil:
		resp.Reason = err.Error()
	case c.next == shared:
		resp.Reason = fmt.Sprintf("the leader has offset %d in another leader epoch", c.next)
	default:
		resp.Reason = fmt.Sprintf("no remote segment has offset %d", c.next)
	}
	return resp, nil
}

// beforeDeadline gives the work four fifths of the caller's time, so that what it has found still reaches the caller.
func beforeDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(deadline)/5*4)
	}
	return context.WithCancel(ctx)
}

// sharedUntil returns the first offset of a range that a replica must keep because of its epochs, or else the range's end. There its
// log diverges from the leader's, or it would not recognize the remote segment if it were elected.
// A replica may delete only what it would find in the store as the leader. After compaction, replicas may disagree about the epoch of a
// segment's last offsets. If that segment names no later epoch, it looks like one of a diverged history until it is in an index.
func (h *history) sharedUntil(sender []kafka.EpochStart, from, end int64) int64 {
	if len(sender) == 0 {
		return end
	}
	if last := remotestate.AncestryOf(h.log.Epochs).SharedUntil(sender); last < end {
		end = max(from, last+1)
	}
	log := &remotestate.Log{Epochs: sender, Start: from, LocalStart: end, End: end}
	line := remotestate.LineageOf(h.view.Segments, log)
	for _, gap := range line.Lacks(log) {
		if next, _, ok := h.line.Next(gap.Start); ok && next < gap.End {
			return next
		}
	}
	return end
}

// confirmation is a Confirm in progress.
type confirmation struct {
	server    *Service
	partition kafka.TopicIDPartition
	suspects  map[uuid.UUID]inspect.Part
	// from is the first offset that was asked for, and next the first that is not confirmed.
	from, next int64
	// awaitsRepair means that the object of next is lost, and that the sender's copy can replace it.
	awaitsRepair bool
}

// advance confirms offsets up to an end, a gap, or the error that it returns.
func (c *confirmation) advance(ctx context.Context, h *history, end int64) error {
	if err := c.server.deps.Ownership.MayAskStore(ctx); err != nil {
		return err
	}
	for c.next < end {
		// Consumers skip lost offsets already, and nothing would ever upload them.
		if next, err := c.server.gapEnd(c.partition, h, &tieringv1.ReadRequest{FetchOffset: c.next}); err == nil {
			c.next = min(end, next)
			continue
		}
		spans, err := c.nextSpans(ctx, &h.line, end)
		if len(spans) == 0 {
			if failed, ok := errors.AsType[*remotestate.IndexError](err); ok && inspect.KindOf(err) != "" {
				c.server.deps.Checks.Suspect(c.partition, failed.Index.Object.ID, failed.Index.EndOffset, inspect.Footer)
				c.awaitsRepair = inspect.KindOf(err).IsLoss()
			}
			return err
		}
		for i, err := range c.ask(ctx, spans) {
			if err != nil {
				return c.stopAt(ctx, spans[i], err)
			}
			c.next = min(end, spans[i].Last+1)
		}
	}
	return nil
}

// nextSpans returns some consecutive spans from the first offset on that is not confirmed.
func (c *confirmation) nextSpans(ctx context.Context, line *remotestate.Lineage, end int64) (spans []remotestate.Span, _ error) {
	next := c.next
	for span, err := range line.Spans(next, c.server.deps.Store.Indexes().Loader(ctx)) {
		if span.First > next {
			break
		}
		if err != nil {
			return spans, err
		}
		spans = append(spans, span)
		next = span.Last + 1
		if next >= end || len(spans) == footersAtOnce {
			break
		}
	}
	return spans, nil
}

// ask reads the footer of each object, or the part in which an earlier read has found damage.
func (c *confirmation) ask(ctx context.Context, spans []remotestate.Span) []error {
	errs := make([]error, len(spans))
	var reads sync.WaitGroup
	for i, span := range spans {
		part, isSuspect := c.suspects[span.ID]
		if !isSuspect {
			part = inspect.Footer
		}
		reads.Go(func() {
			_, errs[i] = c.server.deps.Checks.Inspector().Verify(ctx, keeper.SegmentMetadata(&span.Entry), part)
		})
	}
	reads.Wait()
	return errs
}

// stopAt passes the fault of an object on to the check, which repairs it.
func (c *confirmation) stopAt(ctx context.Context, span remotestate.Span, err error) error {
	err = fmt.Errorf("offsets %d-%d: %w", span.StartOffset, span.EndOffset, err)
	kind := inspect.KindOf(err)
	if kind == "" {
		return err
	}
	c.server.deps.Checks.Suspect(c.partition, span.ID, span.EndOffset, inspect.Footer)
	// Replicas roll at different offsets. One that has only the end of a lost segment would fill its disk for a repair that cannot come.
	needsAll := !remotestate.IsPlaceholder(span.SizeBytes)
	if kind.IsLoss() && needsAll && c.from > span.First && !c.server.deps.Replicas.LogsOf(ctx, c.partition).Have(span.StartOffset, span.EndOffset) {
		return fmt.Errorf("%w; no replica has all these records", err)
	}
	c.awaitsRepair = kind.IsLoss()
	return err
}
