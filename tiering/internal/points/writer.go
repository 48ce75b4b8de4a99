package points

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/ownership"
)

const (
	// quickRetries is how many points in a row are tried after a tenth of the interval, because the last one failed or is not atomic.
	quickRetries = 3
	sealTimeout  = 2 * time.Minute
)

var (
	errStarting    = errors.New("the instance has just begun with its first point")
	errUnconfirmed = errors.New("the restore of this cluster is not confirmed; unless it is a drill, run 'chancery recovery confirm'")
)

// Writer writes and deletes the cluster's points, for as long as its instance has the first shard.
type Writer struct {
	*Env
	// former lets purges reach the former prefixes; it may be nil.
	former FormerPrefixes
	purges purges

	owner Owner
	began time.Time

	// busy is held for a round or a discard, and guards what follows.
	busy *semaphore.Weighted
	// resumeAt is when points go on after a discard.
	resumeAt time.Time
	// chain is nil while the place to go on from must be read from the store.
	chain *chain
	// sealed is the encrypted backup of the metadata that this writer has stored last, and sealedOffset its metadata offset.
	sealed       Piece
	sealedOffset int64
	// unsavedSince is when the writer began the copying that no point or checkpoint records yet; zero if there is none.
	unsavedSince time.Time

	// At most one purge and one sweep run, and points wait for neither. sweptAt belongs to the sweep.
	purging, sweeping errgroup.Group
	sweptAt           time.Time

	// mu guards the rest, which Run shares with those two and with reports.
	mu sync.Mutex
	// shown is the newest point, without its logs.
	shown    *Point
	progress *report.PointProgress
	// readAt is when the newest point was last read from the store. outdated says what the store had lost by then of the point from which this
	// cluster was restored, as by a purge or by expiry. blindAt is the last time at which the writer may have missed another cluster's points:
	// when it began, or when such a read failed or took more than an interval.
	readAt, blindAt time.Time
	outdated        string
	// oldest is the Time of the oldest point; it is zero until a sweep has read that.
	oldest                              time.Time
	inspection                          inspection
	failure, purgeFailure, sweepFailure error
	// keptFor is the topic for whose restore the last sweep has kept an expired point.
	keptFor string
	// purged has the purges that have been carried out, by their keys.
	purged map[string]mark
}

// NewWriter creates a writer; Run makes it work.
func NewWriter(e *Env, owner Owner, former FormerPrefixes) *Writer {
	return &Writer{
		Env: e, owner: owner, former: former, began: time.Now(), blindAt: time.Now(), failure: errStarting,
		purges: newPurges(), busy: semaphore.NewWeighted(1),
	}
}

func (w *Writer) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// Run works until the context ends.
func (w *Writer) Run(ctx context.Context) {
	w.purging.SetLimit(1)
	w.sweeping.SetLimit(1)
	defer func() {
		// They note their failures themselves.
		_ = w.purging.Wait()
		_ = w.sweeping.Wait()
	}()
	for troubles := 0; ; {
		began := time.Now()
		trouble := w.attempt(ctx)
		if ctx.Err() != nil {
			return
		}
		took := time.Since(began)
		quick := false
		troubles++
		switch {
		case trouble == nil:
			troubles = 0
		case troubles <= quickRetries:
			quick = true
		case troubles == quickRetries+1 && !errors.Is(trouble, errUnconfirmed):
			w.Logger.Warn("no atomic recovery point can be written", "reason", trouble)
		}
		if sleep(ctx, func() time.Duration { return w.pause(took, quick) }) != nil {
			return
		}
	}
}

// attempt runs one round. It returns nil if the round has written an atomic point, and otherwise the reason.
func (w *Writer) attempt(ctx context.Context) error {
	if err := w.busy.Acquire(ctx, 1); err != nil {
		return err
	}
	defer w.busy.Release(1)
	err := w.round(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	w.update(func() { w.failure = err })
	if errors.Is(err, ownership.ErrRefused) {
		w.chain = nil // The owner may write and delete points before this cluster gets the store back.
	}
	if err == nil && w.chain.last.Doubt != "" {
		return errors.New(w.chain.last.Doubt)
	}
	return err
}

// pause returns the time between a round and the next.
func (w *Writer) pause(took time.Duration, quick bool) time.Duration {
	if quick {
		return w.interval() / 10
	}
	return max(w.interval()-took, w.interval()/10)
}

// round writes a point, and begins the deletions that follow it.
func (w *Writer) round(ctx context.Context) error {
	if time.Now().Before(w.resumeAt) {
		return errDiscarded
	}
	if err := w.prepare(ctx); err != nil {
		return err
	}
	p, err := w.write(ctx)
	if objectstore.IsRefusal(err) && w.chain.last.ID != 0 {
		w.startSweep(ctx, w.chain.last) // The next point may need the room of those that have expired.
	}
	if err != nil {
		return err
	}
	shown := p.withoutLogs()
	w.update(func() {
		w.shown = shown
		w.progress = nil
	})
	image := w.Metadata.Image()
	w.purging.TryGo(func() error {
		w.noteDeletion(ctx, &w.purgeFailure, w.purge(ctx, shown, image))
		return nil
	})
	w.startSweep(ctx, p)
	return nil
}

// noteDeletion keeps the outcome of a purge or a sweep for reports.
func (w *Writer) noteDeletion(ctx context.Context, failure *error, err error) {
	if err == nil || errors.Is(err, ownership.ErrRefused) || ctx.Err() != nil {
		w.update(func() { *failure = nil })
		return
	}
	w.Logger.Warn("cannot delete from the recovery points; trying again after the next one", "error", err)
	w.update(func() { *failure = fmt.Errorf("%s: %w", report.CannotDelete, err) })
}

// prepare returns nil if the writer may write, and knows what to go on from.
func (w *Writer) prepare(ctx context.Context) error {
	image := w.Metadata.Image()
	restoreEpoch := metadata.RestoreEpoch(image)
	if w.chain != nil && w.chain.last.RestoreEpoch == restoreEpoch {
		return w.mayWrite(ctx, image)
	}
	// A running sweep must end first. It spares only the objects of the point that it began with and of that point's descendants, and the
	// new chain may go on from another point.
	_ = w.sweeping.Wait()

	// A cluster that may not write comes here in each round, and so watches the points of the one that does.
	newest, err := w.look(ctx, image)
	if err != nil {
		w.update(func() { w.blindAt = time.Now() })
		return err
	}
	if err := w.mayWrite(ctx, image); err != nil {
		return err
	}
	if err := w.Bucket.register(ctx); err != nil {
		return err
	}
	w.sealed = Piece{}
	w.chain, err = openChain(ctx, w.Bucket, newest, restoreEpoch, metadata.ClusterRestore(image))
	return err
}

// look reads the purges and the newest point, which is empty if there is none.
func (w *Writer) look(ctx context.Context, image *metadata.Image) (*Point, error) {
	began := w.Clock.Now()
	newest, _, err := w.Bucket.newest(ctx, time.Time{})
	if err != nil {
		return nil, err
	}
	if newest == nil {
		newest = new(Point)
	}
	outdated := ""
	marks, err := w.Bucket.marks(ctx)
	switch {
	case isDamage(err): // A purge without its mark is carried out again.
		outdated = err.Error()
	case err != nil:
		return nil, err
	case metadata.RestoreStage(image).IsPending():
		outdated, err = w.Bucket.outdated(ctx, image, marks)
		if err != nil {
			return nil, err
		}
	}
	maps.DeleteFunc(marks, func(_ string, m mark) bool { return !m.Done })
	w.update(func() {
		w.shown = newest.withoutLogs()
		w.progress = nil
		w.readAt = began
		w.outdated = outdated
		w.purged = marks
		if time.Since(began) > max(w.interval(), time.Duration(newest.IntervalMs)*time.Millisecond) {
			w.blindAt = time.Now()
		}
	})
	return newest, nil
}

func (w *Writer) mayWrite(ctx context.Context, image *metadata.Image) error {
	if metadata.RestoreStage(image).IsPending() {
		return errUnconfirmed
	}
	for _, s := range image.Services(metadata.Tiering) {
		if !s.Fenced && !s.Supports(metadata.KeepsPoints) {
			return fmt.Errorf("tiering instance %d would delete what points need; set recovery.points.enable=true there", s.ID)
		}
	}
	return w.checkClaim(ctx)
}

// register lets a new cluster find this one's id.
func (b Bucket) register(ctx context.Context) error {
	known, err := b.clusters().list(ctx, "")
	if err != nil {
		return err
	}
	if slices.ContainsFunc(known, func(o blob.Info) bool { return o.Key == b.ClusterID }) {
		return nil
	}
	return b.clusters().put(ctx, b.ClusterID, []byte(b.ClusterID))
}

// write cuts all logs, copies what the store lacks, and stores the manifest.
func (w *Writer) write(ctx context.Context) (*Point, error) {
	id := w.chain.nextID(ID(w.Clock.Now().UnixMilli()))
	image, err := w.CurrentImage(ctx)
	if err != nil {
		return nil, err
	}
	hold, releaseLogs := w.holdLogs(ctx, image, id)
	defer releaseLogs()
	c := &cutter{Env: w.Env, id: id, hold: hold, currentImage: w.CurrentImage, image: image, logs: map[partition]cutLog{}}
	if err := c.run(ctx); err != nil {
		return nil, err
	}
	if !c.hasAnswers() {
		return nil, errors.New("no storage node answers")
	}
	u := w.upkeep(c)
	sealed, err := w.seal(ctx, id, u.missing)
	if err != nil {
		return nil, err
	}

	d := newDraft(c.result(sealed), w.chain.last, w.chain.copied, u)
	if w.unsavedSince.IsZero() {
		w.unsavedSince = time.Now()
	}
	err = w.copyAll(ctx, c.image, d, u)
	w.chain.copied = d.checkpoint(w.Clock.Now()) // Whatever fails, the next attempt goes on from here.
	if err != nil {
		return nil, err
	}
	return w.complete(ctx, c.image, d, u)
}

func (w *Writer) upkeep(c *cutter) upkeep {
	u := upkeep{
		oldBefore:  w.chain.shift.idAt(w.chain.shift.cutOf(c.id).Time().Add(-w.retention())),
		pointsKept: max(1, int64(w.retention()/w.interval())),
		maxPieces:  maxSharedPieces,
	}
	w.update(func() { u.inspection = w.inspection })
	return u
}

// seal stores the metadata, if it has changed or may have to be sealed with a newer key. It returns an image that is at least as new.
func (w *Writer) seal(ctx context.Context, id ID, missing map[string]bool) (*metadata.Image, error) {
	ctx, cancel := context.WithTimeout(ctx, sealTimeout)
	defer cancel()
	knownOffset := w.sealedOffset
	if w.sealed.Key == "" || missing[w.sealed.Key] || id.Time().Sub(writtenBy(w.sealed).Time()) > w.sweepInterval() {
		knownOffset = -1
	}
	resp, err := w.Controller.Backup(ctx, knownOffset)
	if err != nil {
		return nil, err
	}
	if err := w.Metadata.Await(ctx, resp.GetOffset()); err != nil {
		return nil, err
	}
	image := w.Metadata.Image()
	if len(resp.GetSealed()) == 0 {
		return image, nil
	}
	piece, err := w.Bucket.putPack(ctx, metadataFolder, id, uuid.Zero, resp.GetSealed())
	if err != nil {
		return nil, err
	}
	w.sealed = piece
	w.sealedOffset = resp.GetOffset()
	return image, nil
}

// complete stores the point of a draft that has been copied.
func (w *Writer) complete(ctx context.Context, atCut *metadata.Image, d *draft, u upkeep) (*Point, error) {
	now, err := w.CurrentImage(ctx)
	if err != nil {
		return nil, err
	}
	var oldest time.Time
	w.update(func() { oldest = w.oldest })
	p := d.finish(w.Clock.Now(), func(id uuid.UUID) bool { return now.Topic(id) != nil }, oldest)
	p.IntervalMs = w.interval().Milliseconds()
	p.Metadata = w.sealed
	p.Defaults = w.defaults(atCut)

	if err := w.chain.putIndex(ctx, p, u); err != nil {
		return nil, err
	}
	// Another cluster may have taken the store over during a long copy, or another instance the shard.
	if err := w.checkClaim(ctx); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := w.chain.commit(ctx, p); err != nil {
		return nil, err
	}
	w.unsavedSince = time.Time{}
	return p, nil
}
