package points

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// HasLooked reports whether the writer has read the newest point, or has failed to.
func (w *Writer) HasLooked() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.shown != nil || !errors.Is(w.failure, errStarting)
}

// State returns the row of report.Recovery.
func (w *Writer) State() report.RecoveryState {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := cmp.Or(w.shown, new(Point))
	image := w.Metadata.Image()
	s := report.RecoveryState{
		IntervalMs:    max(w.interval().Milliseconds(), p.IntervalMs),
		Oldest:        w.oldest,
		Newest:        p.cutOf(p.ID),
		NewestAtomic:  p.cutOf(p.Atomic),
		Doubt:         p.Doubt,
		Copying:       w.progress,
		StoreFull:     errors.Is(w.failure, objectstore.ErrFull) || objectstore.IsRefusal(w.failure) && w.Segments.Full() != nil,
		KeptFor:       w.keptFor,
		Stage:         metadata.RestoreStage(image),
		RestoredPoint: p.cutOf(ID(metadata.ClusterRestore(image).Point)),
	}
	until := w.Clock.Now()
	if w.shown != nil && s.Stage.IsPending() {
		until = w.readAt // Another cluster may have written points since.
		s.Outdated = w.outdated
	}
	secondsSince := func(t time.Time) float64 {
		if t.IsZero() || t.Sub(until) > clustertime.Tolerance && !s.Stage.IsPending() { // A point in the future must not stay young.
			t = w.began
		}
		return max(0, until.Sub(t).Seconds())
	}
	s.AgeSeconds = secondsSince(s.Newest)
	s.AtomicAgeSeconds = secondsSince(s.NewestAtomic)
	s.SilenceSeconds = min(s.AgeSeconds, secondsSince(w.blindAt))
	failure := w.failure
	if errors.Is(failure, errStarting) { // No attempt has ended yet.
		failure = nil
	}
	if err := objectstore.FirstFailure([]error{failure, w.purgeFailure, w.sweepFailure}); err != nil {
		s.Failure = err.Error()
	}
	return s
}

// Topics returns the points' rows of report.Restorable, after one without a topic; nil until they have been read.
func (w *Writer) Topics() (rows []report.RestorableTopic) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.shown == nil {
		return nil
	}
	rows = append(rows, report.RestorableTopic{})
	purged := purgedIn(w.shown, w.purged)
	for _, t := range slices.Concat(w.shown.Topics, w.shown.Deleted) {
		if purged(t) || internaltopic.Is(t.Name) {
			continue
		}
		row := report.RestorableTopic{Topic: t.Name, TopicID: t.ID.String()}
		if !t.Restoring {
			row.From = slices.MaxFunc([]time.Time{t.From, w.oldest}, time.Time.Compare)
			row.To = cmp.Or(t.To, w.shown.Time)
		}
		if !t.Restoring && !t.To.IsZero() {
			row.KeptUntil = t.To.Add(w.retention())
		}
		rows = append(rows, row)
	}
	return append(rows, w.purgeRows(purged)...)
}
