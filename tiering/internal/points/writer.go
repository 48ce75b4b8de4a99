package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/recovery"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/backup"
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/owner"
)

// quickRetries is how many points in a row are tried after a tenth of the interval, because the last one failed or is not atomic.
const quickRetries = 3

var errStarting = errors.New("the instance has just begun with its first point")

// Owner knows whether the store is this cluster's; *owner.Guard implements it.
type Owner interface {
	MayWrite(ctx context.Context) error
	MayDelete(ctx context.Context, morePrefixes ...string) error
}

// Writer writes and deletes the cluster's points, for as long as its instance has the first shard.
type Writer struct {
	*Env
	owner Owner
	began time.Time

	// last is the point to go on from; nil if that must be read from the store. sealedOffset is that of its metadata.
	last         *Point
	sealedOffset int64
	sweepDue     time.Time
	// missing has the packs that the last sweep has not found.
	missing map[string]bool
	// purging has the purge that runs. It reads all of a tenant's shared packs, so the points do not wait for it.
	purging errgroup.Group

	// mu guards what reports show.
	mu    sync.Mutex
	shown *Point
	// readAt is when the newest point was last read from the store, and outdated what a restore had lost there by then. blindAt is
	// when that last failed or took over an interval, or when the writer began.
	readAt, blindAt time.Time
	outdated        string
	// oldest is the Time of the oldest point; it is zero until a sweep has read that.
	oldest                              time.Time
	failure, purgeFailure, sweepFailure error
	// keptFor is the topic for whose restore the last sweep has kept expired points.
	keptFor string
	// purged has the purges that have been carried out, by their keys.
	purged map[string]mark
}

// NewWriter creates a writer; Run makes it work.
func NewWriter(e *Env, owner Owner) *Writer {
	return &Writer{Env: e, owner: owner, began: time.Now(), blindAt: time.Now(), failure: errStarting}
}

// Run works until the context ends.
func (w *Writer) Run(ctx context.Context) {
	w.purging.SetLimit(1)
	defer func() { _ = w.purging.Wait() }() // Its failures are noted.
	for troubles := 0; ; {
		began, pause := time.Now(), w.interval()
		err := w.round(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			w.last = nil
		}
		if troubles++; err == nil && w.last.Doubt == "" {
			troubles = 0
		} else if troubles <= quickRetries {
			pause /= 10
		} else if troubles == quickRetries+1 && !metadata.RestoreStage(w.Metadata.Image()).IsPending() {
			w.Logger.Warn("no atomic recovery point can be written", "reason", cmp.Or(err, errors.New(cmp.Or(w.last, &Point{}).Doubt)))
		}
		w.mu.Lock()
		w.failure = err
		w.mu.Unlock()
		if lifecycle.Sleep(ctx, max(pause-time.Since(began), w.interval()/10)) != nil {
			return
		}
	}
}

func (w *Writer) round(ctx context.Context) error {
	if w.last == nil {
		began := time.Now()
		err := w.resume(ctx, began)
		w.mu.Lock()
		if err != nil || time.Since(began) > max(w.interval(), time.Duration(w.last.IntervalMs)*time.Millisecond) {
			w.blindAt = time.Now()
		}
		if w.mu.Unlock(); err != nil {
			return err
		}
	}
	if err := w.mayWrite(ctx); err != nil {
		return err
	}
	p, err := w.build(ctx)
	if err == nil { // Another cluster may have taken the store over during a long copy.
		err = cmp.Or(w.owner.MayWrite(ctx), ctx.Err())
	}
	if err == nil {
		err = w.Bucket.putPoint(ctx, p)
	}
	if err != nil {
		return err
	}
	w.last = p
	w.mu.Lock()
	w.shown = p
	w.mu.Unlock()
	image := w.Metadata.Image()
	w.purging.TryGo(func() error {
		w.noteDeletion(ctx, &w.purgeFailure, w.purge(ctx, p, image))
		return nil
	})
	w.noteDeletion(ctx, &w.sweepFailure, w.sweep(ctx))
	return nil
}

// noteDeletion keeps the outcome of a purge or a sweep for reports.
func (w *Writer) noteDeletion(ctx context.Context, failure *error, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if *failure = nil; err != nil && !errors.Is(err, owner.ErrRefused) && ctx.Err() == nil {
		*failure = fmt.Errorf("%s: %w", report.CannotDelete, err)
		w.Logger.Warn("cannot delete from the recovery points; trying again after the next one", "error", err)
	}
}

// resume reads the newest point. It may be another history's, which the leader epochs show.
func (w *Writer) resume(ctx context.Context, began time.Time) error {
	last, _, err := w.Bucket.newest(ctx, time.Time{})
	if err != nil {
		return err
	}
	marks, err := w.Bucket.marks(ctx)
	outdated := ""
	if isDamage(err) { // A purge without its mark is carried out again.
		outdated = err.Error()
	} else if err != nil {
		return err
	} else if image := w.Metadata.Image(); metadata.RestoreStage(image).IsPending() {
		if outdated, err = w.Bucket.outdated(ctx, image, marks); err != nil {
			return err
		}
	}
	maps.DeleteFunc(marks, func(_ string, m mark) bool { return !m.Done })
	w.last, w.sealedOffset = cmp.Or(last, new(Point)), -1
	w.mu.Lock()
	defer w.mu.Unlock()
	w.shown, w.readAt, w.outdated, w.purged = w.last, began, outdated, marks
	return nil
}

func (w *Writer) mayWrite(ctx context.Context) error {
	image := w.Metadata.Image()
	if metadata.RestoreStage(image).IsPending() {
		return errors.New("the restore of this cluster is not confirmed; unless it is a drill, run 'chancery recovery confirm'")
	}
	for _, s := range image.Services(metadata.Tiering) {
		if !s.Fenced && !s.Supports(metadata.KeepsPoints) {
			return fmt.Errorf("tiering instance %d would delete what points need; upgrade it, and set recovery.points.enable=true", s.ID)
		}
	}
	if err := w.owner.MayWrite(ctx); err != nil || w.sealedOffset >= 0 {
		return err
	}
	return w.Bucket.clusters().put(ctx, w.Bucket.ClusterID, []byte(w.Bucket.ClusterID))
}

// build cuts all logs, copies what is new, and returns the manifest.
func (w *Writer) build(ctx context.Context) (*Point, error) {
	p := &Point{ID: max(ID(time.Now().UnixMilli()), w.last.ID+1), Parent: w.last.ID, IntervalMs: w.interval().Milliseconds()}
	c, err := w.takeCut(ctx, p.ID)
	if err != nil {
		return nil, err
	}
	if len(c.logs) == 0 {
		return nil, errors.New("no storage node answers")
	}
	if p.Metadata, err = w.seal(ctx, p.ID); err != nil {
		return nil, err
	}
	tasks, err := w.copyAll(ctx, p.ID, c)
	if err != nil {
		return nil, err
	}
	now, err := w.CurrentImage(ctx)
	if err != nil {
		return nil, err
	}
	p.Time, p.Defaults = time.Now().UTC().Truncate(time.Millisecond), w.defaults(c.image)
	doubts := w.addTopics(p, c, tasks, now)
	if p.Atomic = p.ID; len(doubts) > 0 {
		p.Atomic, p.Doubt = w.last.Atomic, doubts[0]
	}
	if len(doubts) > 1 {
		p.Doubt += fmt.Sprintf(" (and %d more)", len(doubts)-1)
	}
	return p, nil
}

// seal stores the metadata, if it has changed or may have to be sealed with a newer key.
func (w *Writer) seal(ctx context.Context, id ID) (Piece, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if w.missing[w.last.Metadata.Key] || time.Since(writtenBy(w.last.Metadata).Time()) > w.sweepInterval() {
		w.sealedOffset = min(w.sealedOffset, 0)
	}
	resp, err := w.Controller.Backup(ctx, w.sealedOffset)
	if err != nil || len(resp.GetSealed()) == 0 {
		return w.last.Metadata, err
	}
	w.sealedOffset = resp.GetOffset()
	sealed := resp.GetSealed()
	piece := Piece{Key: packKey(metadataFolder, id, uuid.Zero), Bytes: int64(len(sealed)), CRC32C: segmentobject.Checksum(sealed)}
	return piece, w.Bucket.put(ctx, piece.Key, sealed)
}

// copyAll plans all logs of a cut, and has an instance in each leader's zone copy what the last point lacks.
func (w *Writer) copyAll(ctx context.Context, id ID, c *cut) (map[partition]*task, error) {
	tasks, jobs, byTopic := make(map[partition]*task, len(c.logs)), map[int32]*job{}, map[uuid.UUID]rules{}
	for t := range c.image.Topics() {
		own := internaltopic.WithRequired(t.Name, c.image.Config(metadata.ResourceTopic, t.Name))
		byTopic[t.ID] = rules{
			config: w.config(c.image, own), excluded: isExcluded(t.Name, own), mirror: c.image.Mirrors().Topic(t.ID).IsMirror(),
			restoreEpoch: metadata.RestoreEpoch(c.image), oldBefore: id - ID(w.retention().Milliseconds()),
		}
	}
	for p, d := range c.logs {
		prev := w.last.log(p.Topic, p.ID, int(p.Number))
		if slices.ContainsFunc(prev.Pieces, func(p Piece) bool { return w.missing[p.Key] }) {
			prev = Log{}
		}
		t := plan(prev, d, byTopic[p.ID])
		t.Partition, tasks[p] = p, &t
		if at := c.image.Partition(p.ID, p.Number); at != nil && t.From < t.Log.End {
			jobs[at.Leader] = cmp.Or(jobs[at.Leader], &job{Point: id, MetadataOffset: c.image.Offset()})
			jobs[at.Leader].Tasks = append(jobs[at.Leader].Tasks, &t)
		} else if t.From < t.Log.End {
			t.Failure = "it was deleted"
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	for leader, j := range jobs {
		slices.SortFunc(j.Tasks, func(a, b *task) int { return cmp.Compare(a.Partition.Topic, b.Partition.Topic) })
		group.Go(func() error {
			zone := ""
			if b := c.image.Broker(leader); b != nil {
				zone = b.Zone()
			}
			if instance := w.pick(c.image, zone, uint64(uint32(leader))); instance != w.ID {
				resp, err := w.Peers.Pack(ctx, instance, &tieringv1.PackRequest{Job: backup.Compress(j)})
				if err == nil {
					return takeResults(j, resp)
				}
				w.Logger.Info("copying for a recovery point in the place of another instance", "instance", instance, "error", err)
			}
			return w.pack(ctx, j)
		})
	}
	return tasks, group.Wait()
}

func isExcluded(topic string, own map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(own[configdef.RecoveryExclude]), "true") && !internaltopic.Is(topic)
}

func takeResults(j *job, resp *tieringv1.PackResponse) error {
	var done job
	if err := backup.Decompress(resp.GetJob(), &done); err != nil || len(done.Tasks) != len(j.Tasks) {
		return cmp.Or(err, errors.New("another instance has answered for other partitions"))
	}
	for i, t := range done.Tasks {
		*j.Tasks[i] = *t
	}
	return nil
}

// addTopics fills the topics of a point in, and returns why it is not atomic. A partition that has failed stays as it was in the
// last point. A topic that has been deleted meanwhile is left out, since its logs may have gone during the copy.
func (w *Writer) addTopics(p *Point, c *cut, tasks map[partition]*task, now *metadata.Image) (doubts []string) {
	for t := range c.image.Topics() {
		if now.Topic(t.ID) == nil {
			continue
		}
		first := t.Partitions[0]
		topic := Topic{
			Name: t.Name, ID: t.ID, Configs: c.image.Config(metadata.ResourceTopic, t.Name), From: p.Time,
			Replicas: len(first.Replicas) - len(first.RemovingReplicas), Restoring: c.image.Mirrors().Topic(t.ID).Restoring() != nil,
		}
		if before := w.last.topic(t.Name); before != nil && before.ID == t.ID && !before.Restoring {
			topic.From = before.From
		}
		for number := range t.Partitions {
			key, l := partition{t.Name, t.ID, int32(number)}, w.last.log(t.Name, t.ID, number)
			var doubt string
			if done := tasks[key]; done != nil && done.Failure == "" {
				l, doubt = done.Log, done.Doubt
			} else if done != nil {
				doubt = done.Failure
			} else if err := c.failures[key]; err != nil {
				doubt = err.Error()
			} // Otherwise it is not copied, or is newer than its stage of the cut, in which it would have been empty.
			if topic.Logs = append(topic.Logs, l); doubt != "" {
				doubts = append(doubts, fmt.Sprintf("%s: %s", key, doubt))
			}
		}
		p.Topics = append(p.Topics, topic)
	}
	slices.SortFunc(p.Topics, func(a, b Topic) int { return cmp.Compare(a.Name, b.Name) })
	p.Deleted = slices.Clone(w.last.Deleted)
	for _, t := range w.last.Topics {
		p.Deleted = append(p.Deleted, Topic{Name: t.Name, ID: t.ID, Restoring: t.Restoring, From: t.From, To: w.last.Time})
	}
	p.Deleted = slices.DeleteFunc(p.Deleted, func(t Topic) bool {
		present := p.topic(t.Name)
		return present != nil && present.ID == t.ID || t.To.Before(w.oldest)
	})
	if slices.Sort(doubts); c.doubt != nil {
		doubts = append(doubts, c.doubt.Error())
	}
	return doubts
}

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
	p, image, until, outdated := cmp.Or(w.shown, new(Point)), w.Metadata.Image(), time.Now(), ""
	if w.shown != nil && metadata.RestoreStage(image).IsPending() { // Another cluster may have written points since.
		until, outdated = w.readAt, w.outdated
	}
	age := func(id ID) float64 { return max(0, until.Sub(cmp.Or(id.Time(), w.began)).Seconds()) }
	s := report.RecoveryState{
		IntervalMs: max(w.interval().Milliseconds(), p.IntervalMs), Oldest: w.oldest, Newest: p.ID.Time(), NewestAtomic: p.Atomic.Time(),
		AgeSeconds: age(p.ID), AtomicAgeSeconds: age(p.Atomic), Doubt: p.Doubt, Outdated: outdated,
		Stage: metadata.RestoreStage(image), RestoredPoint: ID(metadata.ClusterRestore(image).Point).Time(), KeptFor: w.keptFor,
		SilenceSeconds: max(0, min(age(p.ID), until.Sub(w.blindAt).Seconds())),
	}
	if err := cmp.Or(w.failure, w.purgeFailure, w.sweepFailure); err != nil {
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
		row := report.RestorableTopic{Topic: t.Name, TopicID: t.ID.String()}
		if !t.Restoring {
			row.From, row.To = slices.MaxFunc([]time.Time{t.From, w.oldest}, time.Time.Compare), cmp.Or(t.To, w.shown.Time)
		}
		if !purged(t) && !internaltopic.Is(t.Name) {
			rows = append(rows, row)
		}
	}
	for name, askedMs := range w.Metadata.Image().Config(metadata.ResourceRecovery, recovery.PurgesResource) {
		if !w.purged[purgeKey(name, askedMs)].Done {
			rows = append(rows, report.RestorableTopic{Topic: name, TopicID: uuid.Zero.String()})
		}
	}
	return rows
}
