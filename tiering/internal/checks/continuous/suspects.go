package continuous

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// A suspect is a segment in whose object a read has met a fault. The listing of the store may not show such a fault, so the next check
// reads that part of the object again, and repairs the segment if the fault is real. Suspects are stored in the shard's log, so that the
// shard's next owner knows them too.

// Suspect tells the continuous check that a read has met a fault in a part of the object id, whose records end at lastOffset. If the
// check already knows of a fault there, Suspect returns that one, and the schedule stays as it is. Otherwise the partition is checked at
// once.
func (s *Checker) Suspect(p kafka.TopicIDPartition, id uuid.UUID, lastOffset int64, part inspect.Part) (fault report.RemoteFault, known bool) {
	s.WithObjects(p, func(objects *inspect.State) {
		fault, known = objects.FaultAt(lastOffset)
		if known {
			return
		}
		if isNews := objects.Suspect(time.Now(), id, part); isNews {
			objects.CheckBy(time.Time{})
			lifecycle.Wake(s.kick)
		}
	})
	return fault, known
}

// SuspectsOf returns a partition's segments in which a read has found a fault, and where.
func (s *Checker) SuspectsOf(ctx context.Context, o metashards.Shard, p kafka.TopicIDPartition) (map[uuid.UUID]inspect.Part, error) {
	suspects := map[uuid.UUID]inspect.Part{}
	s.WithObjects(p, func(objects *inspect.State) { suspects = objects.Suspects() })
	stored, err := storedSuspects(ctx, o, p)
	inspect.Recall(suspects, stored)
	return suspects, err
}

func storedSuspects(ctx context.Context, o metashards.Shard, p kafka.TopicIDPartition) ([]remotelog.Suspect, error) {
	view, err := o.View(ctx, p)
	if view == nil {
		return nil, err
	}
	return view.Suspects, err
}

// runWithStoredSuspects lets a check read what earlier owners of the shard have found, and stores what it finds for later ones.
func runWithStoredSuspects(ctx context.Context, j check, c *inspect.Check) inspect.Result {
	stored, err := storedSuspects(ctx, j.Shard, j.Partition)
	if err != nil {
		return inspect.Failed(err)
	}
	inspect.Recall(c.Suspects, stored)
	result := c.Run(ctx)
	suspects := result.SuspectsAfter(stored)
	if slices.Equal(suspects, stored) {
		return result
	}
	err = j.Shard.Write(ctx, &remotelog.Suspects{Topic: j.Topic, Partition: j.Partition, Segments: suspects})
	if err != nil && result.Unchecked == nil {
		result.Unchecked = fmt.Errorf("store the check's findings: %w", err)
	}
	return result
}

// SuspectRead is Suspect for a consumer's read of an offset. It reports whether a repair will make that read work.
func (s *Checker) SuspectRead(ctx context.Context, p kafka.TopicIDPartition, offset int64, err error) (repairable bool) {
	kind := inspect.KindOf(err)
	if kind == "" {
		return false
	}
	m := s.failedSegment(p, offset, err)
	if m == nil { // A repair has replaced the segment during the read, unless no replica has the records.
		return kind.IsLoss() && s.deps.Replicas.LogsOf(ctx, p).Have(offset, offset)
	}
	if remotestate.IsPlaceholder(m.SizeBytes) { // Only a check finds the objects that are put back, and this reader waits for them.
		s.CheckSoon(p)
	}
	part := inspect.Footer
	if kind == report.ObjectDamaged {
		part = inspect.Whole
	}
	fault, known := s.Suspect(p, m.ID, m.EndOffset, part)
	if remotestate.IsPlaceholder(m.SizeBytes) { // A repair needs no replica with all of it.
		return kind.IsLoss() && s.deps.Replicas.LogsOf(ctx, p).Have(offset, offset)
	}
	if known || !kind.IsLoss() {
		return kind.IsLoss() && fault.Local
	}
	return s.deps.Replicas.LogsOf(ctx, p).Have(m.BaseOffset, m.EndOffset)
}

// failedSegment returns the segment that has failed a read; nil if the reader has forgotten it. A search by time or for aborted
// transactions may fail far from its offset.
func (s *Checker) failedSegment(p kafka.TopicIDPartition, offset int64, err error) (atOffset *objectstore.SegmentMetadata) {
	for _, f := range s.deps.Store.Reader().Failures() {
		switch m := f.Segment; {
		case m.TopicID != p.TopicID || m.Partition != p.Partition:
		case errors.Is(err, f.Err):
			return m
		case m.BaseOffset <= offset && offset <= m.EndOffset:
			atOffset = m
		}
	}
	return atOffset
}

// CheckSoon brings a partition's next check forward, for somebody who waits for a repair or for an object to be put back.
func (s *Checker) CheckSoon(p kafka.TopicIDPartition) {
	s.WithObjects(p, func(objects *inspect.State) { objects.CheckBy(time.Now().Add(max(s.deps.Settings.Interval, maxTick))) })
}
