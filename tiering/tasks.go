package tiering

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/backoff"
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/tiering/internal/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// task tracks the sequential passes over one partition. The server's mutex guards it, except for lag while a pass runs.
type task struct {
	topic string
	due   time.Time
	// ended is when the last pass ended.
	ended   time.Time
	running bool
	// done is closed when the running pass or repair ends. repairs counts those that wait for it; they go before the next pass.
	done    chan struct{}
	repairs int
	// changed says that the topic, its configs or the leader have changed since the pass in progress began.
	changed  bool
	failures int
	// lag is what the last pass found, or what was measured since while the next one waited.
	lag      keeper.Lag
	measured time.Time
	// objects is set by objectsOf. checking is set during a check of them, which may overlap a pass, and during its repairs.
	objects  *inspect.State
	checking bool
}

const (
	// Bounds on how often the loop looks for passes that are due.
	minTick = 5 * time.Millisecond
	maxTick = time.Second
	// warnEvery is the number of consecutive failed passes over a partition per logged warning.
	warnEvery = 10
)

// wake makes the loop look for passes that are due.
func (s *Server) wake() { lifecycle.Wake(s.kick) }

// noteChanges schedules passes for partitions whose leader, or whose topic's configs, have changed. The mutex is held.
func (s *Server) noteChanges(delta *metadata.Delta) {
	woken := false
	soon := func(p kafka.TopicIDPartition) {
		if t := s.tasks[p]; t != nil {
			t.due, t.changed, woken = time.Time{}, true, true
		}
	}
	for c := range delta.Topics() {
		woken = woken || c.Old == nil || c.New == nil
		for p := range c.Partitions() {
			if p.New == nil || p.Old == nil || p.New.LeaderEpoch != p.Old.LeaderEpoch {
				soon(kafka.TopicIDPartition{TopicID: c.ID(), Partition: p.Partition})
			}
		}
	}
	changed := map[string]bool{}
	for r := range delta.Configs() {
		if r.Type == metadata.ResourceTopic {
			changed[r.Name] = true
		}
	}
	if len(changed) > 0 {
		woken = true
		for p, t := range s.tasks {
			if changed[t.topic] {
				soon(p)
			}
		}
	}
	if woken {
		s.wake()
	}
}

// schedule starts the passes that are due. Finding them takes a walk over all partitions, so a free slot goes to the next one that has
// been found already. Otherwise a round of passes would take quadratic time.
func (s *Server) schedule(ctx context.Context) {
	tick := time.NewTicker(min(max(s.settings.interval/10, minTick), maxTick))
	defer tick.Stop()
	var passes sync.WaitGroup
	defer passes.Wait()
	var due []job
	var measuring atomic.Bool
	for {
		select {
		case <-tick.C:
			due = s.startPasses(s.findDue(ctx), &passes)
			if waiting := due; len(waiting) > 0 && !measuring.Swap(true) {
				passes.Go(func() {
					defer measuring.Store(false)
					s.measureWaiting(ctx, waiting)
				})
			}
		case <-s.kick:
			due = s.findDue(ctx)
		case <-s.slotFreed:
		case <-ctx.Done():
			return
		}
		due = s.startPasses(due, &passes)
	}
}

// job is a pass that is due.
type job struct {
	partition kafka.TopicIDPartition
	topic     string
	shard     ownedShard
	task      *task
	// queued is when the pass took its place in the queue.
	queued time.Time
	// tenantUsage is how much of the slots' time the topic's tenant has had.
	tenantUsage time.Duration
	// hasSuspects means that the shard has stored a fault of the partition's objects.
	hasSuspects bool
}

// findDue gives each partition of the owned shards a task, and returns the passes that are due.
func (s *Server) findDue(ctx context.Context) []job {
	// Read the image second: one that predates our ownership of a shard might lack the shard's topics, which would then look
	// lost.
	owned := s.serving()
	image := s.image.Load()
	jobs := s.jobs(ctx, image, owned)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetTasks(jobs)
	for i := range jobs {
		j := &jobs[i]
		if j.task = s.tasks[j.partition]; j.task == nil {
			j.task = &task{}
			s.tasks[j.partition] = j.task
			if j.hasSuspects { // A known fault must not wait for thousands of first checks.
				s.objectsOf(j.partition, j.task).CheckBy(time.Now())
			}
		}
		j.task.topic = j.topic
	}
	now := time.Now()
	jobs = slices.DeleteFunc(jobs, func(j job) bool {
		isDue := !j.task.due.After(now) || awaited(image, j, now)
		return j.task.running || !isDue
	})
	s.sortByTurn(jobs)
	return jobs
}

// startPasses fills the free slots, and returns the passes that still wait for one.
func (s *Server) startPasses(due []job, passes *sync.WaitGroup) []job {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, j := range due {
		if s.running >= int(s.settings.limits.passes.Load()) {
			return due[i:]
		}
		// Since the pass was found, a repair may have come, or the shard may have gone.
		t := j.task
		if t.running || t.repairs > 0 || s.shards.Find(j.shard.Number) != j.shard.Owned {
			continue
		}
		t.running, t.changed, t.done = true, false, make(chan struct{})
		s.running++
		s.passTime.Begin(tenant.PrefixOf(j.topic))
		// Whatever has been noted as a change is in the current image.
		image := s.image.Load()
		passes.Go(func() { s.runPass(j, image) })
	}
	return nil
}

// awaited reports whether a pass should come early, because a replica that is being added or a restore may be waiting for an upload.
func awaited(image *metadata.Image, j job, now time.Time) bool {
	p := image.Partition(j.partition.TopicID, j.partition.Partition)
	waits := p != nil && (len(p.AddingReplicas) > 0 || image.Mirrors().Topic(j.partition.TopicID).RestoresTopic())
	return waits && j.task.failures == 0 && now.Sub(j.task.ended) >= maxTick
}

// jobs are all partitions that the owned shards manage: those of tiered topics, and those that have something remote.
func (s *Server) jobs(ctx context.Context, image *metadata.Image, owned map[int32]ownedShard) []job {
	var jobs []job
	seen := map[kafka.TopicIDPartition]bool{}
	add := func(p kafka.TopicIDPartition, topic string) {
		number, ok := shardOf(image, p)
		if o, here := owned[number]; ok && here && !seen[p] {
			seen[p] = true
			jobs = append(jobs, job{partition: p, topic: topic, shard: o})
		}
	}
	for _, name := range image.ConfigResources(metadata.ResourceTopic) {
		topic := image.TopicByName(name)
		if topic == nil || !s.topicConfig(image, name).RemoteStorageEnable {
			continue
		}
		for i := range topic.Partitions {
			add(kafka.TopicIDPartition{TopicID: topic.ID, Partition: int32(i)}, name)
		}
	}
	suspected := map[kafka.TopicIDPartition]bool{}
	for _, o := range owned {
		views, err := o.list(ctx)
		if err != nil {
			continue // it is ending, or loads again
		}
		for _, v := range views {
			add(v.Partition, v.Topic)
			if len(v.Suspects) > 0 {
				suspected[v.Partition] = true
			}
		}
	}
	for i := range jobs {
		jobs[i].hasSuspects = suspected[jobs[i].partition]
	}
	return jobs
}

// outdated reports whether something has changed since a pass began.
func (s *Server) outdated(t *task) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return t.changed
}

// passRuns reports whether a pass over a partition is in progress.
func (s *Server) passRuns(p kafka.TopicIDPartition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tasks[p]
	return t != nil && t.running
}

// forgetTasks drops the tasks of partitions that this instance no longer owns.
func (s *Server) forgetTasks(jobs []job) {
	ours := make(map[kafka.TopicIDPartition]bool, len(jobs))
	for _, j := range jobs {
		ours[j.partition] = true
	}
	forgotten := false
	for p, t := range s.tasks {
		if !ours[p] && !t.running && t.repairs == 0 {
			delete(s.tasks, p)
			delete(s.turns, t.topic)
			forgotten = true
		}
	}
	s.reads.keep(ours)
	if forgotten {
		s.dropUnwantedMetrics()
	}
}

// topicConfig returns a topic's effective config.
func (s *Server) topicConfig(image *metadata.Image, name string) *configdef.Topic {
	// An unparsable value is treated as unset; the controller rejects such values.
	own := image.Config(metadata.ResourceTopic, name)
	c, _ := metadata.Configs(image, s.settings.node).Topic(own)
	if t := image.TopicByName(name); t != nil {
		c = image.Mirrors().Topic(t.ID).Retaining(c, own)
	}
	c.RemoteLogCopyDisable = c.RemoteLogCopyDisable || metadata.RestoreStage(image).IsPending()
	return &c
}

// runPass runs one pass and schedules the next.
func (s *Server) runPass(j job, image *metadata.Image) {
	lag, began := j.task.lag, time.Now()
	p := s.newPass(j, image)
	err := s.pass(j.shard.Context(), p, image, &lag)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	t := j.task
	t.running, t.lag, t.ended = false, lag, time.Now()
	t.measured = t.ended
	close(t.done)
	switch {
	case t.changed:
		t.due = time.Time{}
	case err == nil:
		if t.failures >= warnEvery {
			s.deps.Logger.Warn("tiering of a partition has recovered", "topic", j.topic, "partition", j.partition.Partition, "failures", t.failures)
		}
		t.failures = 0
		t.due = time.Now().Add(s.settings.interval - time.Duration(rand.Int64N(int64(s.settings.interval/10)+1)))
	case j.shard.Context().Err() != nil:
		t.due = time.Time{}
	default:
		t.failures++
		t.due = time.Now().Add(backoff.Shorten(s.settings.retry.Delay(t.failures), s.settings.jitter*rand.Float64()))
		log := s.deps.Logger.Debug
		if !errors.Is(err, keeper.ErrLeader) && t.failures == 1 || t.failures%warnEvery == 0 {
			log = s.deps.Logger.Warn
		}
		log("tiering of a partition failed", "topic", j.topic, "partition", j.partition.Partition, "failures", t.failures, "error", err)
	}
	// This holds after a failure too: deletions that fail must not slow the copying of a backlog, nor the reverse.
	if p.Unfinished() && !t.changed {
		t.due = t.ended
	}
	turnIsOver := s.spend(j.topic, began, t.ended)
	if turnIsOver || t.changed || p.Unfinished() {
		s.wake() // the order of the passes that wait has changed
	} else {
		lifecycle.Wake(s.slotFreed)
	}
}

func (s *Server) newPass(j job, image *metadata.Image) *keeper.Pass {
	return &keeper.Pass{
		Env: s.env, Metadata: j.shard, Owner: s.guardOf(j.shard), Partition: j.partition, Topic: j.topic,
		Config: s.topicConfig(image, j.topic), Shard: j.shard.Number, ShardEpoch: j.shard.Epoch, MetadataOffset: image.Offset(),
		IndexSegments: s.indexSegments(image),
		RestoreEpoch:  metadata.RestoreEpoch(image), Outdated: func() bool { return s.outdated(j.task) },
		Report: func(lag keeper.Lag) {
			s.mu.Lock()
			defer s.mu.Unlock()
			j.task.lag = lag
		},
	}
}

// pass makes one pass over a partition.
func (s *Server) pass(ctx context.Context, p *keeper.Pass, image *metadata.Image, lag *keeper.Lag) error {
	// While the store does not answer, records must still expire. Copies and claims ask again.
	if err := s.wrongStore(); err != nil {
		return err
	}
	view, err := p.Metadata.View(ctx, p.Partition)
	if err != nil {
		return err
	}
	switch {
	case s.deletions.Has(image, p.Partition.TopicID):
		p.Deleted = true
		return p.Remove(ctx, lag, "the topic was deleted")
	case view != nil && view.Deleting:
		return p.Remove(ctx, lag, "an earlier pass has begun to delete them")
	case image.Partition(p.Partition.TopicID, p.Partition.Partition) == nil:
		return p.Disown(ctx, lag)
	case unwanted(image, p):
		return s.removeUntiered(ctx, p, image, view, lag)
	case !p.Config.RemoteStorageEnable:
		*lag = keeper.Lag{}
		if view != nil {
			lag.CountRemote(view)
			lag.Reason = report.UntieredReason
		}
		return nil
	}
	if p.Node, err = s.leaderOf(image, p.Partition); err != nil {
		return err
	}
	p.Uploader = s.uploaderNear(image, p.Partition)
	err = p.Run(ctx, lag)
	if log, epoch, ok := p.Leader(); ok {
		s.reads.learn(p.Partition, log, epoch)
	}
	return err
}

// unwanted reports whether the metadata lacks a partition, or its topic has had tiering switched off with the wish to delete.
func unwanted(image *metadata.Image, p *keeper.Pass) bool {
	unknown := image.Partition(p.Partition.TopicID, p.Partition.Partition) == nil
	return unknown || !p.Config.RemoteStorageEnable && p.Config.RemoteLogDeleteOnDisable
}

// leaderOf returns the node that leads a partition.
func (s *Server) leaderOf(image *metadata.Image, p kafka.TopicIDPartition) (keeper.Node, error) {
	at := image.Partition(p.TopicID, p.Partition)
	if at == nil || at.Leader == metadata.NoLeader {
		return keeper.Node{}, fmt.Errorf("%w: there is none for %s-%d", keeper.ErrLeader, p.TopicID, p.Partition)
	}
	node, err := s.deps.Nodes(at.Leader)
	if err != nil {
		return keeper.Node{}, fmt.Errorf("%w: %w", keeper.ErrLeader, err)
	}
	return keeper.Node{ID: at.Leader, Tier: node}, nil
}

var _ keeper.Metadata = ownedShard{}

// lookup asks a leader for its log.
func (s *Server) lookup(ctx context.Context, p kafka.TopicIDPartition) (remotestate.Log, int32, error) {
	image := s.image.Load()
	node, err := s.leaderOf(image, p)
	if err != nil {
		return remotestate.Log{}, -1, err
	}
	return keeper.Describe(ctx, node, image.Offset(), p)
}
