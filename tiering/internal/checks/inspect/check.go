package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/semaphore"

	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// maxUnanswered is after how many requests without an answer a check gives up, unless it is thorough.
const maxUnanswered = 3

// Check is one comparison of a partition's segments with the store. Its memory grows with that partition alone.
type Check struct {
	Judge
	// Segments returns what the shard has of the partition now.
	Segments func(context.Context) (remotestate.Segments, error)
	// Replicas asks the replicas for their logs. It is called only if something is wrong.
	Replicas func(context.Context) keeper.Logs
	// Needed reports whether a recovery point needs a segment that was marked for deletion at a time.
	Needed func(markedMs int64) bool
	// Reads, unless nil, has ReadsAtOnce turns for all checks that run side by side.
	Reads *semaphore.Weighted
	// OnRead, unless nil, is called from any goroutine for each segment that Plan.ReadsAll has read.
	OnRead func(bytes int64)

	// pending are the segments that have been collected, but not judged yet.
	pending []remotestate.Entry
	// previousMs is the largest timestamp of the segment before the current one.
	previousMs int64
	seenIntact bool
	unanswered []error
	found      []Finding
}

// Finding is the fault of one segment, or of one index object.
type Finding struct {
	report.RemoteFault
	// Either Entry or OfIndex is set.
	Entry   remotestate.Entry
	OfIndex *remotelog.Index
	Observation
}

// Result is the outcome of a Check.
type Result struct {
	// Findings are sorted by offset.
	Findings []Finding
	// Unchecked is the first reason for which something was left out.
	Unchecked error
	// Reasons has all of them.
	Reasons []error
}

// Failed is the result of a check that has left everything out.
func Failed(err error) Result { return Result{Unchecked: err, Reasons: []error{err}} }

// Run makes the check. It reads the metadata before the store, so that each finished copy must be there, and again afterwards, so that
// nothing is reported which a pass has deleted meanwhile.
func (c *Check) Run(ctx context.Context) Result {
	segments, err := c.Segments(ctx)
	if err != nil {
		return Failed(err)
	}
	return c.Compare(ctx, segments)
}

// Compare is Run for a caller that has read the metadata, before any listing that it has given to the judge.
func (c *Check) Compare(ctx context.Context, segments remotestate.Segments) Result {
	c.sample = NewSample(c.Round, segments.Total(remotelog.CopyFinished), c.SampleBytes)
	for e, err := range segments.Walk(remoteindex.Fetch(ctx, c.Store)) {
		if failed, ok := errors.AsType[*remotestate.IndexError](err); ok {
			c.judgePending(ctx)
			c.index(ctx, segments, failed)
		} else if e.CustomMetadata != nil && c.isWanted(e.State, e.EventTimestampMs) && !segments.IsLeftBehind(e.Segment) {
			c.pending = append(c.pending, e)
		}
		if !c.ReadsAll || len(c.pending) == maxPending {
			c.judgePending(ctx)
		}
		if err := ctx.Err(); err != nil {
			return Failed(err)
		}
		if len(c.unanswered) >= maxUnanswered && !c.Thorough {
			c.unanswered[0] = fmt.Errorf("%w; later offsets were not tried", c.unanswered[0])
			break
		}
	}
	c.judgePending(ctx)
	if err := ctx.Err(); err != nil {
		return Failed(err)
	}
	if err := c.keepCurrent(ctx); err != nil {
		return Failed(err)
	}
	return Result{Findings: c.found, Unchecked: objectstore.FirstFailure(c.unanswered), Reasons: c.unanswered}
}

// A check that reads all segments collects up to maxPending of them, and reads ReadsAtOnce at a time.
const (
	maxPending  = 256
	ReadsAtOnce = 8
)

// judgePending judges the segments that have been collected, in their order.
func (c *Check) judgePending(ctx context.Context) {
	reads := make([]*wholeRead, len(c.pending))
	if c.ReadsAll {
		workers.Each(len(reads), ReadsAtOnce, func(i int) { reads[i] = c.readWhole(ctx, &c.pending[i]) })
	}
	for i := range c.pending {
		c.readAhead = reads[i]
		c.segment(ctx, &c.pending[i])
	}
	c.readAhead = nil
	c.pending = c.pending[:0]
}

func (c *Check) readWhole(ctx context.Context, e *remotestate.Entry) *wholeRead {
	if c.Reads != nil {
		if err := c.Reads.Acquire(ctx, 1); err != nil {
			return &wholeRead{err: err}
		}
		defer c.Reads.Release(1)
	}
	part, err := c.Verify(ctx, keeper.SegmentMetadata(e), Whole)
	if c.OnRead != nil {
		c.OnRead(int64(e.SizeBytes))
	}
	return &wholeRead{part, err}
}

// isWanted reports whether an object must exist: it is a finished copy, or it was marked for deletion at sinceMs and a recovery point
// still needs it.
func (c *Check) isWanted(state remotelog.SegmentState, sinceMs int64) bool {
	return state == remotelog.CopyFinished || state == remotelog.DeleteStarted && c.Needed(sinceMs)
}

// note records how the look at a segment or an index has ended.
func (c *Check) note(f Finding) {
	f.Kind = KindOf(f.Err)
	f.AfterMs = c.previousMs
	f.Oldest = !c.seenIntact
	c.previousMs = f.UntilMs
	c.seenIntact = c.seenIntact || (!f.PointsOnly && f.Kind == "")
	switch {
	case f.Kind != "":
		f.Segment = f.objectID().String()
		f.Failure = f.Err.Error()
		c.found = append(c.found, f)
	case f.Err != nil:
		c.unanswered = append(c.unanswered, &UncheckedError{f.FirstOffset, f.LastOffset, f.Err})
	}
}

// UncheckedError names offsets about which the store has given no answer.
type UncheckedError struct {
	First, Last int64
	Err         error
}

func (e *UncheckedError) Error() string {
	return fmt.Sprintf("offsets %d-%d: %v", e.First, e.Last, e.Err)
}
func (e *UncheckedError) Unwrap() error { return e.Err }

func (f *Finding) objectID() uuid.UUID {
	if f.OfIndex != nil {
		return f.OfIndex.Object.ID
	}
	return f.Entry.ID
}

// index notes an index object that cannot be read. Its segments stay unchecked until it is rebuilt.
func (c *Check) index(ctx context.Context, all remotestate.Segments, failed *remotestate.IndexError) {
	x := failed.Index
	err := failed.Err
	if !c.isWanted(x.State, x.EventTimestampMs) {
		return
	}
	marked := x.State == remotelog.DeleteStarted
	if marked && remoteindex.IsLost(err) { // Nobody rebuilds it, and a restore finds the segments without it.
		_, whole, searchErr := keeper.Recover(ctx, c.Store, all, x, x.StartOffset, nil, remoteindex.Fetch(ctx, c.Store))
		if whole || searchErr != nil {
			err = searchErr
		}
	}
	c.note(Finding{OfIndex: x, Observation: Observation{Err: err}, RemoteFault: report.RemoteFault{
		Index: true, Segments: x.Len(), FirstOffset: x.StartOffset, LastOffset: x.EndOffset, UntilMs: max(0, x.MaxTimestampMs), PointsOnly: marked,
	}})
}

func (c *Check) segment(ctx context.Context, e *remotestate.Entry) {
	c.note(Finding{Entry: *e, Observation: c.Segment(ctx, e), RemoteFault: report.RemoteFault{
		Segments: 1, FirstOffset: e.StartOffset, LastOffset: e.EndOffset, UntilMs: max(0, e.MaxTimestampMs),
		PointsOnly: e.State == remotelog.DeleteStarted,
	}})
}

// keepCurrent drops the findings about what nobody needs any more, and notes which of the others a replica has.
func (c *Check) keepCurrent(ctx context.Context) error {
	if len(c.found) == 0 {
		return nil
	}
	logs := c.Replicas(ctx)
	now, err := c.Segments(ctx)
	if err != nil {
		return err
	}
	living := map[uuid.UUID]bool{}
	marked := map[uuid.UUID]bool{}
	for e, err := range now.Walk(remoteindex.Fetch(ctx, c.Store)) {
		switch {
		case err == nil && e.State == remotelog.CopyFinished:
			living[e.ID] = true
		case err == nil:
			marked[e.ID] = c.isWanted(e.State, e.EventTimestampMs)
		case KindOf(err) == "":
			c.unanswered = append(c.unanswered, err)
		}
	}
	for _, x := range now.Indexes() {
		if x.State == remotelog.CopyFinished {
			living[x.Object.ID] = true
		} else if x.Len() > 0 && c.isWanted(x.State, x.EventTimestampMs) {
			marked[x.Object.ID] = true
		}
	}
	c.found = slices.DeleteFunc(c.found, func(f Finding) bool {
		if f.PointsOnly { // With a living segment at its last offset, it is one that a repair has replaced.
			return !marked[f.objectID()] || now.Overlaps(f.LastOffset, f.LastOffset+1)
		}
		return !living[f.objectID()] || f.LastOffset < logs.Start()
	})
	for i, f := range c.found {
		c.found[i].Local = !f.PointsOnly && logs.Have(f.FirstOffset, f.LastOffset)
	}
	return nil
}
