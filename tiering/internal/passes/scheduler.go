// Package passes schedules the passes over an instance's partitions, and the repairs that take their place.
// It owns each partition's lag. It must never let two of them work on one partition at a time.
package passes

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/quota/fairqueue"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/openstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/remotestate"
	"chancery.example/chancery.git/tiering/internal/replicas"
	"chancery.example/chancery.git/tiering/internal/settings"
)

// Deps are what a Scheduler uses.
type Deps struct {
	Settings  *settings.Settings
	Limits    *settings.Limits
	View      *clusterview.View
	Replicas  *replicas.Finder
	Store     *openstore.Holder
	Shards    *metashards.Set
	Ownership *ownership.Tracker
	Peers     *tieringclient.Client
	Usage     *tenantusage.Meter
	Clock     *clustertime.Clock
	Logger    *slog.Logger
	// Needed is keeper.Env.Needed; it is nil while recovery points are off.
	Needed func(ctx context.Context, topic string, id uuid.UUID, marked time.Time) bool
	// Packed is keeper.Env.Packed.
	Packed func(context.Context, kafka.TopicIDPartition) (keeper.Packed, error)
	// KeptByPoints is how long recovery points normally need a segment after it was marked for deletion.
	KeptByPoints func() time.Duration
	// OnCompaction gets what each pass has found to compact.
	OnCompaction func(Job, report.RemoteCompaction)
	// OnPartitions gets all managed partitions each time that they are listed, and must not keep the slice.
	OnPartitions func([]Job)
	// OnLeader gets the log that a leader has described to a pass.
	OnLeader func(p kafka.TopicIDPartition, log remotestate.Log, leaderEpoch int32)
}

// Scheduler is safe for concurrent use.
type Scheduler struct {
	deps    Deps
	upgrade atomic.Pointer[upgrade]

	deletions metadata.Deletions
	// All passes share pace and counters.
	pace     keeper.Pace
	counters telemetry.Vec[string, keeper.Counters]
	// kick makes the loop look for passes that are due, and slotFreed makes it start the next one.
	kick, slotFreed chan struct{}

	mu       sync.Mutex
	tasks    map[kafka.TopicIDPartition]*task
	turns    map[string]turn
	passTime fairqueue.WorkerTime
	// listedShards are those whose partitions all have a task. The slice is replaced, and never changed.
	listedShards []int32
	// running counts the passes in progress.
	running int
}

// New returns a scheduler without partitions.
func New(deps Deps) *Scheduler {
	return &Scheduler{
		deps: deps, kick: make(chan struct{}, 1), slotFreed: make(chan struct{}, 1),
		tasks: map[kafka.TopicIDPartition]*task{}, turns: map[string]turn{},
	}
}

// NoteDeletions must get a delta before its image is published, or a pass could take a deleted topic for a lost one.
func (s *Scheduler) NoteDeletions(delta *metadata.Delta) { s.deletions.Note(delta) }

const (
	// Bounds on how often the loop looks for passes that are due.
	minTick = 5 * time.Millisecond
	maxTick = time.Second
	// warnEvery is the number of consecutive failed passes over a partition per logged warning.
	warnEvery = 10
)

// Wake makes the loop look for passes that are due.
func (s *Scheduler) Wake() { lifecycle.Wake(s.kick) }

// NoteChanges schedules passes for partitions whose leader, or whose topic's configs, have changed.
func (s *Scheduler) NoteChanges(delta *metadata.Delta) {
	s.mu.Lock()
	defer s.mu.Unlock()
	woken := false
	soon := func(p kafka.TopicIDPartition) {
		if t := s.tasks[p]; t != nil {
			t.Due = time.Time{}
			t.changed = true
			woken = true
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
			if changed[t.Topic] {
				soon(p)
			}
		}
	}
	if woken {
		s.Wake()
	}
}

// Run starts the passes that are due. Finding them takes a walk over all partitions, so a free slot goes to the next one that has
// been found already. Otherwise a round of passes would take quadratic time.
func (s *Scheduler) Run(ctx context.Context) {
	tick := time.NewTicker(min(max(s.deps.Settings.Interval/10, minTick), maxTick))
	defer tick.Stop()
	var passes sync.WaitGroup
	defer passes.Wait()
	var due []Job
	var measuring atomic.Bool
	for {
		select {
		case <-tick.C:
			due = s.StartDue(ctx, &passes)
			if waiting := due; len(waiting) > 0 && !measuring.Swap(true) {
				passes.Go(func() {
					defer measuring.Store(false)
					s.measureWaiting(ctx, waiting)
				})
			}
		case <-s.kick:
			due = s.FindDue(ctx)
		case <-s.deps.Shards.Loaded():
			due = s.FindDue(ctx)
		case <-s.slotFreed:
		case <-ctx.Done():
			return
		}
		due = s.startPasses(due, &passes)
	}
}

// StartDue fills the free slots with passes that are due, and returns those that wait for one.
func (s *Scheduler) StartDue(ctx context.Context, passes *sync.WaitGroup) []Job {
	return s.startPasses(s.FindDue(ctx), passes)
}

// Job is work on a partition of an owned shard.
type Job struct {
	Partition kafka.TopicIDPartition
	Topic     string
	Shard     metashards.Shard
	// HasSuspects means that the shard has stored a fault of the partition's objects.
	HasSuspects bool

	task *task
	// view is nil if the shard has nothing of the partition.
	view *remotestate.View
	// queued is when the pass took its place in the queue.
	queued time.Time
	// tenantUsage is how much of the slots' time the topic's tenant has had.
	tenantUsage time.Duration
}

// FindDue gives each partition of the owned shards a task, and returns the passes that are due.
func (s *Scheduler) FindDue(ctx context.Context) []Job {
	// Read the image second: one that predates our ownership of a shard might lack the shard's topics, which would then look
	// lost.
	owned := s.deps.Shards.Serving()
	image := s.deps.View.Newest()
	jobs, listed := s.jobs(ctx, image, owned)
	s.deps.OnPartitions(jobs)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetTasks(jobs)
	s.listedShards = listed
	for i := range jobs {
		j := &jobs[i]
		j.task = s.tasks[j.Partition]
		if j.task == nil {
			j.task = &task{}
			s.tasks[j.Partition] = j.task
		}
		j.task.listed = nil
		if j.view != nil && !j.task.Measured() {
			j.task.listed = new(keeper.Lag)
			j.task.listed.CountRemote(j.view)
		}
		j.task.Topic = j.Topic
	}
	now := time.Now()
	jobs = slices.DeleteFunc(jobs, func(j Job) bool {
		isDue := !j.task.Due.After(now) || awaited(image, j, now)
		return j.task.Running || !isDue
	})
	s.sortByTurn(jobs)
	return jobs
}

// startPasses fills the free slots, and returns the passes that still wait for one.
func (s *Scheduler) startPasses(due []Job, passes *sync.WaitGroup) []Job {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, j := range due {
		if s.running >= int(s.deps.Limits.Passes.Load()) {
			return due[i:]
		}
		// Since the pass was found, a repair may have come, or the shard may have gone.
		t := j.task
		if t.Running || t.repairs > 0 || s.deps.Shards.Find(j.Shard.Number) != j.Shard.Owned {
			continue
		}
		t.Running = true
		t.changed = false
		t.passGoesFirst = false
		t.done = make(chan struct{})
		s.running++
		s.passTime.Begin(tenant.PrefixOf(j.Topic))
		// Whatever has been noted as a change is in the current image.
		image := s.deps.View.Newest()
		passes.Go(func() { s.runPass(j, image) })
	}
	return nil
}

// awaited reports whether a pass should come early, because a replica that is being added or a restore may be waiting for an upload.
func awaited(image *metadata.Image, j Job, now time.Time) bool {
	p := image.Partition(j.Partition.TopicID, j.Partition.Partition)
	waits := p != nil && (len(p.AddingReplicas) > 0 || image.Mirrors().Topic(j.Partition.TopicID).RestoresTopic())
	return waits && j.task.Failures == 0 && now.Sub(j.task.Ended) >= maxTick
}

// jobs are all partitions that the owned shards manage: those of tiered topics, and those that have something remote.
// listed are the shards that have answered.
func (s *Scheduler) jobs(ctx context.Context, image *metadata.Image, owned map[int32]metashards.Shard) (jobs []Job, listed []int32) {
	seen := map[kafka.TopicIDPartition]bool{}
	add := func(p kafka.TopicIDPartition, topic string) {
		number, ok := metashards.NumberOf(image, p)
		if o, here := owned[number]; ok && here && !seen[p] {
			seen[p] = true
			jobs = append(jobs, Job{Partition: p, Topic: topic, Shard: o})
		}
	}
	for _, name := range image.ConfigResources(metadata.ResourceTopic) {
		topic := image.TopicByName(name)
		if topic == nil || !s.deps.View.TopicConfig(image, name).RemoteStorageEnable {
			continue
		}
		for i := range topic.Partitions {
			add(kafka.TopicIDPartition{TopicID: topic.ID, Partition: int32(i)}, name)
		}
	}
	stored := map[kafka.TopicIDPartition]*remotestate.View{}
	for number, o := range owned {
		views, err := o.List(ctx)
		if err != nil {
			continue // it is ending, or loads again
		}
		listed = append(listed, number)
		for _, v := range views {
			add(v.Partition, v.Topic)
			stored[v.Partition] = v
		}
	}
	for i := range jobs {
		j := &jobs[i]
		j.view = stored[j.Partition]
		j.HasSuspects = j.view != nil && len(j.view.Suspects) > 0
	}
	return jobs, listed
}

// runPass runs one pass and schedules the next.
func (s *Scheduler) runPass(j Job, image *metadata.Image) {
	lag := j.task.Lag
	began := time.Now()
	p := s.NewPass(j, image)
	err := s.Pass(j.Shard.Context(), p, image, &lag)
	defer s.deps.OnCompaction(j, lag.Compaction) // This follows the unlock.
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	t := j.task
	t.Running = false
	t.Lag = lag
	t.Ended = time.Now()
	t.measured = t.Ended
	close(t.done)
	switch {
	case t.changed:
		t.Due = time.Time{}
	case err == nil:
		if t.Failures >= warnEvery {
			s.deps.Logger.Warn("tiering of a partition has recovered", "topic", j.Topic, "partition", j.Partition.Partition, "failures", t.Failures)
		}
		t.Failures = 0
		t.Due = time.Now().Add(s.deps.Settings.Interval - time.Duration(rand.Int64N(int64(s.deps.Settings.Interval/10)+1)))
	case j.Shard.Context().Err() != nil:
		t.Due = time.Time{}
	default:
		t.Failures++
		t.Due = time.Now().Add(backoff.Shorten(s.deps.Settings.Retry.Delay(t.Failures), s.deps.Settings.Jitter*rand.Float64()))
		log := s.deps.Logger.Debug
		isFirstRealFailure := !errors.Is(err, keeper.ErrLeader) && t.Failures == 1 // A change of the leader is routine.
		if isFirstRealFailure || t.Failures%warnEvery == 0 {
			log = s.deps.Logger.Warn
		}
		log("tiering of a partition failed", "topic", j.Topic, "partition", j.Partition.Partition, "failures", t.Failures, "error", err)
	}
	// A pass whose turn has ended with work left is due again at once, even if another of its steps has failed. Failing deletions must not
	// slow the copying of a backlog, nor the reverse.
	if p.Unfinished() && !t.changed {
		t.Due = t.Ended
	}
	turnIsOver := s.spend(j.Topic, began, t.Ended)
	if turnIsOver || t.changed || p.Unfinished() {
		s.Wake() // the order of the passes that wait has changed
	} else {
		lifecycle.Wake(s.slotFreed)
	}
}
