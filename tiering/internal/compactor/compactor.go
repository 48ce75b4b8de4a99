// Package compactor compacts the remote segments that no disk has any more.
//
// It owns the slots for rounds, the tenants' turns, and the reading and writing of a round's bytes. Package compaction decides which
// records stay, and package keeper when a round may run and how its segments replace the old ones. It must never change the metadata.
package compactor

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/compaction"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/fairqueue"
	"chancery.example/chancery.git/tiering/internal/checks/continuous"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/settings"
)

const (
	mergeBytes  = 128 << 20
	loadFactor  = 0.9
	spillFactor = 32
	// The pauses are in multiples of remote.log.manager.task.interval.ms. orphanPause follows an attempt that an orphan has held up, because
	// each attempt lists the partition's objects. maxFailurePause caps the backoff after failed rounds, each of which may have read the whole
	// partition.
	orphanPause     = 20
	maxFailurePause = 120
	// leaderPatience is how long a round waits for the partition to get a leader. After that the round fails, and its map of keys is lost.
	leaderPatience = time.Minute
	leaderPoll     = 200 * time.Millisecond
)

// Deps are what a Service uses.
type Deps struct {
	Settings  *settings.Settings
	View      *clusterview.View
	Ownership *ownership.Tracker
	Passes    *passes.Scheduler
	Checks    *continuous.Checker
	Clock     *clustertime.Clock
	Logger    *slog.Logger
}

// Service schedules rounds. A round is one compaction of one partition's remote segments, and needs one of remote.log.compaction.threads
// slots. The passes, tiering's periodic visits of each partition, say when a round is due (NotePass). Service is safe for concurrent use.
type Service struct {
	deps   Deps
	rate   *ratelimit.Limiter
	codecs *recordbatch.Codecs
	kick   chan struct{}

	mu    sync.Mutex
	tasks map[kafka.TopicIDPartition]*task
	time  fairqueue.WorkerTime
}

// task is a compacted partition of this instance.
type task struct {
	job passes.Job
	// dueSince is when the partition began to wait for a slot; it is zero if no round is due. notBefore ends the pause after a failure or an
	// orphan, during which no round becomes due.
	dueSince, notBefore time.Time
	running             bool
	// wait is why the last attempt could not compact, and failures counts the attempts that have failed in a row.
	wait     keeper.Wait
	failures int
}

// New returns a service without partitions.
func New(deps Deps) *Service {
	rate := configdef.RemoteLogCompactionMaxBytesPerSecond.Of(deps.Settings.Node)
	return &Service{
		deps: deps, rate: ratelimit.NewLimiter(float64(rate), time.Second), codecs: recordbatch.NewCodecs(),
		kick: make(chan struct{}, 1), tasks: map[kafka.TopicIDPartition]*task{},
	}
}

// NotePass takes the state of a partition's compaction as a pass has found it, and queues a round if one is due. A pass reports a due round as
// WaitsForSlot.
func (s *Service) NotePass(j passes.Job, found report.RemoteCompaction) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tasks[j.Partition]
	if t == nil && !found.Enabled {
		return
	}
	if t == nil {
		t = new(task)
		s.tasks[j.Partition] = t
	}
	t.job = j
	switch {
	case t.running:
	case !found.Enabled:
		delete(s.tasks, j.Partition)
	case found.WaitsFor != report.WaitsForSlot:
		*t = task{job: j}
	case t.dueSince.IsZero() && !time.Now().Before(t.notBefore):
		t.dueSince = time.Now()
		lifecycle.Wake(s.kick)
	}
}

// Follow takes the partitions that the instance manages, and forgets the others.
func (s *Service) Follow(managed []passes.Job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.tasks) == 0 {
		return
	}
	kept := make(map[kafka.TopicIDPartition]*task, len(s.tasks))
	for _, j := range managed {
		if t := s.tasks[j.Partition]; t != nil {
			kept[j.Partition] = t
		}
	}
	for p, t := range s.tasks {
		if t.running {
			kept[p] = t
		}
	}
	s.tasks = kept
}

// Report refines a pass's WaitsForSlot, which only says that a round is due: the round may be running, or may have met an obstacle that a pass
// does not look for, such as a replica that does not answer.
func (s *Service) Report(p kafka.TopicIDPartition, found report.RemoteCompaction) report.RemoteCompaction {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch t := s.tasks[p]; {
	case t == nil, found.WaitsFor != report.WaitsForSlot:
	case t.wait.For != "":
		found.WaitsFor = t.wait.For
		found.Detail = t.wait.Detail
	case t.running:
		found.WaitsFor = report.WaitsForRound
	}
	if found.Erasure.WaitsFor == report.WaitsForSlot {
		found.Erasure.WaitsFor = found.WaitsFor
	}
	return found
}

// Run starts the rounds that are due, until the context ends.
func (s *Service) Run(ctx context.Context) {
	var rounds sync.WaitGroup
	defer rounds.Wait()
	for {
		select {
		case <-s.kick:
		case <-ctx.Done():
			return
		}
		for t, j := s.claim(); t != nil; t, j = s.claim() {
			rounds.Go(func() { s.attempt(ctx, t, j) })
		}
	}
}

// claim gives a free slot to the next partition; nil if there is none.
func (s *Service) claim() (*task, passes.Job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := nextTask(s.tasks, configdef.RemoteLogCompactionThreads.Of(s.deps.Settings.Node), &s.time)
	if t == nil {
		return nil, passes.Job{}
	}
	t.running = true
	s.time.Begin(t.tenant())
	return t, t.job
}

func (t *task) tenant() tenant.Prefix { return tenant.PrefixOf(t.job.Topic) }

// attempt runs a round, and notes when the next may be tried.
func (s *Service) attempt(ctx context.Context, t *task, j passes.Job) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(j.Shard.Context(), cancel)()
	began := time.Now()
	r := s.newRound(t, j)
	wait, err := r.run(ctx)
	failed := err != nil && ctx.Err() == nil && !errors.Is(err, keeper.ErrOvertaken)
	if failed {
		wait = s.noteFailure(r, j, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.time.Charge(t.tenant(), time.Since(began))
	failures := t.failures
	*t = task{job: t.job, wait: wait}
	interval := s.deps.Settings.Interval
	switch {
	case failed:
		t.failures = failures + 1
		t.notBefore = time.Now().Add(backoff.Policy{Base: interval, Max: maxFailurePause * interval}.Delay(t.failures))
	case wait.For == report.WaitsForOrphan:
		t.notBefore = time.Now().Add(orphanPause * interval)
	case err == nil && r.plan.HasBegun(): // The round may have stopped short of its goal, because its map of keys was full.
		t.dueSince = time.Now()
	}
	lifecycle.Wake(s.kick)
}

// noteFailure counts and logs a failed round, and returns what the partition now waits for. If a segment's object was at fault, it names that
// segment to the continuous check, which repairs it.
func (s *Service) noteFailure(r *round, j passes.Job, err error) keeper.Wait {
	r.counters.CompactionErrors.Add(1)
	r.logger.Warn("the compaction of a partition's remote segments has failed", "error", err)
	failed, ofSegment := errors.AsType[*keeper.SegmentError](err)
	if !ofSegment || inspect.KindOf(err) == "" {
		return keeper.Wait{For: report.WaitsForRetry, Detail: err.Error()}
	}
	part := inspect.Footer
	if inspect.KindOf(err) == report.ObjectDamaged {
		part = inspect.Whole
	}
	s.deps.Checks.Suspect(j.Partition, failed.ID, failed.EndOffset, part)
	return keeper.Wait{For: report.WaitsForRepair, Detail: err.Error()}
}

func (s *Service) newRound(t *task, j passes.Job) *round {
	node := s.deps.Settings.Node
	return &round{
		store: s.deps.Ownership.OwnStore(), now: s.deps.Clock.Now,
		plan: keeper.NewRound(func(ctx context.Context, step func(*keeper.Pass, *keeper.Lag) error) error {
			return s.withLeader(ctx, j, step)
		}),
		spend: func(ctx context.Context, bytes int64) error {
			if err := s.checkStillCompacted(t, j); err != nil {
				return err
			}
			return s.rate.Wait(ctx, bytes)
		},
		limits:     compaction.Limits{DedupeBytes: configdef.RemoteLogCompactionBufferBytes.Of(node), LoadFactor: loadFactor, SpillFactor: spillFactor},
		mergeBytes: mergeBytes, dir: configdef.RemoteLogCompactionDir.Of(node), codecs: s.codecs,
		counters: s.deps.Passes.CountersOf(j.Topic), logger: s.deps.Logger.With("topic", j.Topic, "partition", j.Partition.Partition),
	}
}

// checkStillCompacted ends the round of a topic that is deleted or not compacted any more. It also forgets why the last attempt has waited.
func (s *Service) checkStillCompacted(t *task, j passes.Job) error {
	s.mu.Lock()
	if t.failures == 0 {
		t.wait = keeper.Wait{}
	}
	s.mu.Unlock()
	image := s.deps.View.Newest()
	if image.Topic(j.Partition.TopicID) == nil || !s.deps.View.TopicConfig(image, j.Topic).CompactsRemotely() {
		return keeper.ErrOvertaken
	}
	return nil
}

// withLeader runs a step of a round, and repeats it for up to leaderPatience while the partition has no leader that answers. Repeating is
// safe, because a step changes nothing before the leader has described its log.
func (s *Service) withLeader(ctx context.Context, j passes.Job, step func(*keeper.Pass, *keeper.Lag) error) error {
	for deadline := time.Now().Add(leaderPatience); ; {
		if s.deps.View.Newest().Topic(j.Partition.TopicID) == nil {
			return keeper.ErrOvertaken
		}
		if err := s.deps.Ownership.WrongStore(); err != nil {
			return err
		}
		err := s.deps.Passes.BetweenPasses(ctx, j, step)
		if !errors.Is(err, keeper.ErrLeader) || time.Now().After(deadline) || lifecycle.Sleep(ctx, leaderPoll) != nil {
			return err
		}
	}
}
