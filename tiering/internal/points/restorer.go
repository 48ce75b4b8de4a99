package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

const (
	// lookInterval is how often restores are looked for, and the pause after a failure. After damage the pause is damagePause.
	lookInterval = 200 * time.Millisecond
	damagePause  = 30 * time.Second
	// topicsAtOnce is how many topics an instance restores at a time, and topicsPerRequest how many it creates at once.
	topicsAtOnce     = 8
	topicsPerRequest = 10
	// patience is how long a restore may fail before it shows that: leaders of new partitions take a moment.
	patience = 5 * time.Second
)

// Restorer fills the topics that are being restored and hash to this instance. Every append names the end that it expects, so two
// instances at once do no harm, and the next one goes on where a log ends.
type Restorer struct {
	*Env
	// slots bounds the logs that are being filled. In a cluster's restore, the topic that has the turn takes the free ones.
	slots, turn *semaphore.Weighted
	// opening keeps the topics of one point from each loading its manifest.
	opening sync.Mutex

	mu       sync.Mutex
	readers  map[ID]*reader
	restores map[uuid.UUID]*restore
}

// restore is one topic's. The restorer's mutex guards it.
type restore struct {
	topic string
	// cancel is nil once it has stopped.
	cancel context.CancelFunc
	// done has the share of each partition that is filled.
	done    []float64
	failure string
	notes   []string
	// pausing counts the logs that wait for tiering, and uploadedAt is when that has last copied a segment of the topic.
	pausing    int
	uploadedAt time.Time
}

// NewRestorer creates a restorer; Run makes it work.
func NewRestorer(e *Env) *Restorer {
	return &Restorer{
		Env: e, slots: semaphore.NewWeighted(logsAtOnce), turn: semaphore.NewWeighted(1),
		readers: map[ID]*reader{}, restores: map[uuid.UUID]*restore{},
	}
}

// Run works until the context ends. It rests until the metadata changes.
func (r *Restorer) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	if metadata.RestoreStage(r.Metadata.Image()) == recovery.Filling {
		running.Go(func() { r.restoreCluster(ctx) })
	}
	for {
		image := r.Metadata.Image()
		busy := r.assign(ctx, image, &running)
		if !busy {
			if err := r.Metadata.Await(ctx, image.Offset()+1); err != nil {
				return
			}
		}
		if err := lifecycle.Sleep(ctx, lookInterval); err != nil {
			return
		}
	}
}

// assign starts and stops restores, and reports whether any runs.
func (r *Restorer) assign(ctx context.Context, image *metadata.Image, running *sync.WaitGroup) bool {
	mine := func(id uuid.UUID) bool {
		restoring := image.Topic(id) != nil && image.Mirrors().Topic(id).Restoring() != nil
		return restoring && r.pick(image, "", tieringclient.PartitionKey(id, 0)) == r.ID
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	busy := 0
	for id, x := range r.restores {
		switch {
		case x.cancel == nil && (image.Topic(id) == nil || len(x.notes) == 0):
			delete(r.restores, id)
		case x.cancel == nil: // It stays for its notes.
		case !mine(id):
			// Only its goroutine clears cancel, as its last step. If the topic comes back before that, no second restore starts beside it.
			x.cancel()
		case x.failure == "": // One that is stuck must not keep the others waiting.
			busy++
		}
	}
	var waiting []*metadata.Topic
	for id := range image.Mirrors().Topics() {
		if x := r.restores[id]; busy < topicsAtOnce && (x == nil || x.cancel == nil) && mine(id) {
			waiting = append(waiting, image.Topic(id))
		}
	}
	// In this order their pieces follow each other in the packs.
	slices.SortFunc(waiting, func(a, b *metadata.Topic) int { return cmp.Compare(a.Name, b.Name) })
	for _, t := range waiting {
		if busy >= topicsAtOnce {
			break
		}
		busy++
		ctx, cancel := context.WithCancel(ctx)
		x := &restore{topic: t.Name, cancel: cancel, done: make([]float64, len(t.Partitions))}
		r.restores[t.ID] = x
		running.Go(func() {
			defer r.update(func() { x.cancel = nil })
			defer cancel()
			r.persist(ctx, t.ID, *image.Mirrors().Topic(t.ID).Restore, x)
		})
	}
	if busy == 0 && metadata.RestoreStage(image) != recovery.Filling {
		clear(r.readers)
	}
	return busy > 0
}

func (r *Restorer) update(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

// persist tries a restore until it succeeds or the context ends. A failure is shown only if it is damage, or has lasted for patience.
func (r *Restorer) persist(ctx context.Context, id uuid.UUID, from mirror.Restore, x *restore) {
	for began := time.Now(); ; {
		err := r.restoreTopic(ctx, id, from, x)
		pause := lookInterval
		if err == nil || ctx.Err() != nil {
			r.update(func() { x.failure = "" })
			return
		}
		if errors.Is(err, ErrDamaged) || time.Since(began) > patience {
			r.Logger.Error("a restore cannot go on; it keeps trying", "topic", x.topic, "error", err)
			r.update(func() { x.failure = err.Error() })
			pause = patience
			if errors.Is(err, ErrDamaged) {
				pause = damagePause
			}
		}
		if lifecycle.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// Topics returns this instance's rows of report.Restorable.
func (r *Restorer) Topics() (rows []report.RestorableTopic) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, x := range r.restores {
		done := 0.0
		for _, share := range x.done {
			done += share
		}
		rows = append(rows, report.RestorableTopic{
			Topic: x.topic, TopicID: id.String(), Percent: int(100 * done / float64(len(x.done))), Failure: x.failure, Notes: slices.Clone(x.notes),
			AwaitsUploads: x.pausing > 0,
		})
	}
	return rows
}

// open returns the reader of a point, which has no purged topics.
func (r *Restorer) open(ctx context.Context, id ID) (*reader, error) {
	r.opening.Lock()
	defer r.opening.Unlock()
	r.mu.Lock()
	known := r.readers[id]
	r.mu.Unlock()
	if known != nil {
		return known, nil
	}
	bucket := r.writersBucket()
	p, err := bucket.point(ctx, id)
	if errors.Is(err, objectstore.ErrNotFound) { // A restore keeps its point only from the next sweep on.
		return nil, fmt.Errorf("%w; delete what was restored so far, and restore from a later point", err)
	}
	if err == nil {
		_, err = bucket.Obey(ctx, p)
	}
	if err != nil {
		return nil, err
	}
	known = newReader(bucket, r.Segments, p)
	r.update(func() { r.readers[id] = known })
	return known, nil
}

// restoreCluster creates the point's topics once the nodes are up, and admits clients when all are filled. One instance does so.
func (r *Restorer) restoreCluster(ctx context.Context) {
	var said time.Time
	for metadata.RestoreStage(r.Metadata.Image()) == recovery.Filling && lifecycle.Sleep(ctx, lookInterval) == nil {
		if image := r.Metadata.Image(); r.pick(image, "", 0) == r.ID {
			if err := r.advanceCluster(ctx, image); err != nil && time.Since(said) > patience {
				r.Logger.Warn("restoring the cluster from the bucket", "state", err, "progress", r.progress(ctx, image))
				said = time.Now()
			}
		}
	}
}

// progress says how much of a cluster's point is in the new logs. It asks their leaders, because other instances fill some of them.
func (r *Restorer) progress(ctx context.Context, image *metadata.Image) string {
	source, err := r.open(ctx, ID(metadata.ClusterRestore(image).Point))
	if err != nil {
		return "unknown"
	}
	var total, done int64
	var filling []partition
	for _, t := range source.point.Topics {
		for number, l := range t.Logs {
			total += bytesOf(l.Pieces)
			switch {
			case image.Topic(t.ID) == nil:
			case image.Mirrors().Topic(t.ID).Restoring() == nil:
				done += bytesOf(l.Pieces)
			case len(l.Pieces) > 0:
				filling = append(filling, partition{t.Name, t.ID, int32(number)})
			}
		}
	}
	for i, d := range r.describe(ctx, image, filling) {
		for _, p := range source.point.topic(filling[i].Topic).Logs[filling[i].Number].Pieces {
			if p.Next <= d.GetLogEndOffset() {
				done += p.Bytes
			}
		}
	}
	return fmt.Sprintf("%d %%, %d of %d MiB", 100*done/max(total, 1), done>>20, total>>20)
}

// advanceCluster takes the next step of a cluster's restore: it creates the point's topics that do not exist yet, and admits clients once
// all are filled. Until then its error says what the restore waits for.
func (r *Restorer) advanceCluster(ctx context.Context, image *metadata.Image) error {
	from := metadata.ClusterRestore(image)
	source, err := r.open(ctx, ID(from.Point))
	if err != nil {
		return err
	}
	var changes []mirror.Change
	filling := 0
	for _, t := range source.point.Topics {
		if image.Topic(t.ID) == nil {
			changes = append(changes, mirror.Change{
				Action: mirror.Recover, Topic: t.Name, TopicID: t.ID.String(), PartitionCount: int32(len(t.Logs)), SourceReplicas: t.Replicas,
				Configs: r.configsOf(source.point, &t), Partitions: []mirror.PartitionChange{{SourceEpoch: t.leaderEpoch()}},
				Restore: &mirror.Restore{Point: from.Point, Topic: t.Name, Partial: from.Partial},
			})
		} else if state := image.Mirrors().Topic(t.ID).Restoring(); state != nil && state.Cluster {
			filling++
		}
	}
	up := len(slices.DeleteFunc(slices.Clone(image.Brokers()), func(b *metadata.Broker) bool { return b.Fenced }))
	if len(changes) > 0 && up < from.Nodes {
		return fmt.Errorf("%d storage nodes are up, and the restore began with recovery.restore.nodes=%d; "+
			"start the others, or empty all directories and begin again", up, from.Nodes)
	}
	for chunk := range slices.Chunk(changes, topicsPerRequest) {
		if err := r.change(ctx, mirror.Request(false, chunk...)); err != nil {
			return err
		}
	}
	if left := filling + len(changes); left > 0 {
		return fmt.Errorf("%d of %d topics are still being filled", left, len(source.point.Topics))
	}
	r.Logger.Warn("the cluster is restored, and admits clients; unless this is a drill, run 'chancery recovery confirm'",
		"point", stamp(source.point.Time))
	return r.change(ctx, recovery.Request(recovery.Admit, recovery.ClusterResource))
}
