package points

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// The newest point keeps all that was deleted after it, until there is a newer one. In a full store there never is. The operator can
// break that circle by giving all points up.

var errDiscarded = errors.New("all points have been discarded on request; the next one follows after an interval")

// CheckDiscard returns nil if Discard would be carried out.
func (w *Writer) CheckDiscard() error {
	var failure error
	w.update(func() { failure = w.failure })
	// A quota may leave room for small points, but not for segments. The older points then keep what has expired.
	if !objectstore.IsRefusal(failure) && !errors.Is(failure, errDiscarded) && w.Segments.Full() == nil {
		return errors.New("the recovery points are kept, because the store does not refuse new ones, nor segments; see 'chancery recovery status'")
	}
	image := w.Metadata.Image()
	for id, state := range image.Mirrors().Topics() {
		if topic := image.Topic(id); topic != nil && state.Restoring() != nil {
			return fmt.Errorf("the recovery points are kept, because topic %s is being restored from one; delete that topic first", topic.Name)
		}
	}
	return nil
}

// Discard deletes all points with their packs. It returns a time before which none of the later points is cut.
func (w *Writer) Discard(ctx context.Context) (time.Time, error) {
	if err := w.busy.Acquire(ctx, 1); err != nil {
		return time.Time{}, err
	}
	defer w.busy.Release(1)
	// They note their failures themselves, and only a round starts them again.
	_ = w.purging.Wait()
	_ = w.sweeping.Wait()
	if err := w.CheckDiscard(); err != nil {
		return time.Time{}, err
	}
	if err := w.owner.MayDelete(ctx); err != nil {
		return time.Time{}, err
	}
	w.Logger.Warn("deleting all recovery points, as a request asks")
	w.chain = nil
	// The manifests go first, so that an interruption leaves none without its packs.
	for _, folder := range []string{checkpointsFolder, pointsFolder, packsFolder} {
		if err := w.Bucket.deleteFolder(ctx, folder); err != nil {
			return time.Time{}, fmt.Errorf("delete the recovery points: %w", err)
		}
	}
	w.resumeAt = time.Now().Add(w.interval()) // That is how much the horizon allows for the clocks of other instances.
	w.unsavedSince = time.Time{}
	w.update(func() {
		w.shown = new(Point)
		w.progress = nil
		w.oldest = time.Time{}
		w.failure = errDiscarded
	})
	return w.Clock.Now(), nil
}

// deleteFolder leaves foreign objects alone.
func (b Bucket) deleteFolder(ctx context.Context, folder string) error {
	objects, err := b.list(ctx, folder)
	if err != nil {
		return err
	}
	var keys []string
	for _, o := range objects {
		if id, _ := parseName(o.Key); id > 0 {
			keys = append(keys, o.Key)
		}
	}
	return b.delete(ctx, keys)
}
