package points

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// sweep is one round of deleting the points that have expired, and the packs, the objects with their contents, that no kept point needs.
// It runs beside the writer, and shares nothing with it.
type sweep struct {
	bucket Bucket
	// keepFrom is the lowest id within the retention.
	keepFrom ID
	// last is the writer's newest point, and used is what that needs.
	last ID
	used map[string]int64
	// pinned are the points that stay however old they are.
	pinned []ID
	// tables are those of the newest point, and times is that point without its topics.
	tables map[uuid.UUID]tableInPoint
	times  Point
}

func newSweep(b Bucket, last *Point, keepFrom ID) *sweep {
	return &sweep{
		bucket: b, keepFrom: keepFrom, last: last.ID, used: last.usedBytes(), pinned: last.lastAtomic(),
		tables: tablesOf(last), times: Point{Time: last.Time, Shift: last.Shift, IntervalMs: last.IntervalMs, Metadata: last.Metadata},
	}
}

// run deletes the points that have expired, and then the packs that only those have needed. It first tells found which packs are
// missing or only partly needed, because deleting may be slow or refused. It returns the Time of the oldest point that is left, or zero
// if it does not know that.
func (s *sweep) run(ctx context.Context, found func(inspection)) (oldest time.Time, _ error) {
	packs, err := s.bucket.list(ctx, packsFolder)
	if err != nil {
		return time.Time{}, err
	}
	found(inspectPacks(s.used, packs, s.keepFrom))

	points, err := s.bucket.listPoints(ctx, pointsFolder)
	if err != nil {
		return time.Time{}, err
	}
	e := expire(points, s.keepFrom, s.last, s.pinned)
	// The manifests go first, so that an interrupted sweep leaves no point without its packs.
	if err := s.bucket.delete(ctx, e.expired); err != nil {
		return time.Time{}, err
	}
	// A kept point inherits its old packs from its parent. So only the roots are read, which have no parent within the retention.
	needed := map[string]bool{}
	for _, root := range e.roots {
		p, err := s.addNeeds(ctx, root, needed)
		if err != nil {
			return oldest, fmt.Errorf("all packs are kept until this point can be read or has expired: %w", err)
		}
		if oldest.IsZero() {
			oldest = p.Time
		}
	}
	garbage := e.garbage(packs, needed)
	if err := s.bucket.delete(ctx, garbage); err != nil {
		return oldest, err
	}
	return oldest, s.leaveNote(ctx, packs, garbage)
}

// addNeeds notes the objects of a point, and returns its manifest. It takes all packs that the index has ever named, which saves
// building the point in memory, and keeps some of them for as long as that index is in use.
func (s *sweep) addNeeds(ctx context.Context, o listedPoint, needed map[string]bool) (*Point, error) {
	p, err := s.bucket.loadManifest(ctx, o)
	if err != nil {
		return nil, err
	}
	for key := range p.usedBytes() {
		needed[key] = true
	}
	err = s.bucket.readIndex(ctx, p, func(part *tieringv1.IndexPart) error {
		for _, key := range part.GetPacks() {
			needed[key] = true
		}
		return nil
	})
	return p, err
}

// startSweep begins a sweep after a point, if one is due and none runs.
func (w *Writer) startSweep(ctx context.Context, last *Point) {
	w.sweeping.TryGo(func() error {
		if time.Since(w.sweptAt) < w.sweepInterval() || w.Clock.InDoubt() {
			return nil
		}
		s := newSweep(w.Bucket, last, last.Shift.idAt(w.Clock.Now().Add(-w.retention())))
		last = nil // A slow sweep must not keep the point in memory beside its successors.
		w.noteDeletion(ctx, &w.sweepFailure, w.runSweep(ctx, s))
		return nil
	})
}

func (w *Writer) runSweep(ctx context.Context, s *sweep) error {
	if err := w.owner.MayDelete(ctx); err != nil {
		return err
	}
	keptFor := w.pinRestores(s)
	w.Logger.Debug("deleting recovery points that have expired", "before", s.keepFrom.Time())
	oldest, err := s.run(ctx, w.takeInspection)
	w.update(func() {
		w.keptFor = keptFor
		if !oldest.IsZero() {
			w.oldest = oldest
		}
	})
	if err != nil {
		return err
	}
	w.sweptAt = time.Now()
	return nil
}

// pinRestores keeps the expired points from which topics are being restored. It returns the name of one such topic, or "".
func (w *Writer) pinRestores(s *sweep) (keptFor string) {
	image := w.Metadata.Image()
	for id, state := range image.Mirrors().Topics() {
		restore := state.Restoring()
		topic := image.Topic(id)
		if restore == nil || topic == nil || ID(restore.Point) >= s.keepFrom {
			continue
		}
		s.pinned = append(s.pinned, ID(restore.Point))
		keptFor = topic.Name
	}
	if keptFor != "" {
		w.Logger.Warn("an expired recovery point is kept until a restore ends, or its topic is deleted", "topic", keptFor)
	}
	return keptFor
}

func (w *Writer) takeInspection(f inspection) {
	if len(f.missing) > 0 {
		first := slices.Min(slices.Collect(maps.Keys(f.missing)))
		w.Logger.Error("objects of the recovery points are missing; the next point copies their records again",
			"objects", len(f.missing), "first", w.Bucket.root()+first)
	}
	w.update(func() { w.inspection = f })
}
