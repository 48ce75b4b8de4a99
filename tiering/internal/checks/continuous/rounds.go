// Package continuous runs the continuous check, and owns its findings. It must never give up or delete a segment.
package continuous

import (
	"context"
	"encoding/binary"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/openstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/points"
	"chancery.example/chancery.git/tiering/internal/remotestate"
	"chancery.example/chancery.git/tiering/internal/replicas"
	"chancery.example/chancery.git/tiering/internal/settings"
)

// The continuous check compares each partition with the store once in a round, and at once when a read or Confirm has met a fault.
//
// Its result is the only source of findings and of automatic repairs. Reads and Confirm only name a suspect, so that one place decides what is
// lost. The whole partition is then checked, because a fault seldom comes alone.

const (
	// maxTick bounds how often the loop looks for checks that are due.
	maxTick = time.Second
	// checksAtOnce and repairsAtOnce count partitions. They are separate, so that uploads never delay a finding.
	checksAtOnce  = 4
	repairsAtOnce = 4
	// An instance has no findings for the partitions that it gets, so it checks them early: one in each firstCheckPace, after firstCheck.
	firstCheck     = 10 * time.Second
	firstCheckPace = 250 * time.Millisecond
	// maxRetryIntervals bounds the pauses while something is wrong, in remote.log.manager.task.interval.ms. That is an hour by default.
	maxRetryIntervals = 120
	// extraRoundPause is the least time between the rounds that missing objects cause.
	extraRoundPause = time.Hour
)

// Deps are what a Checker uses.
type Deps struct {
	Settings  *settings.Settings
	Limits    *settings.Limits
	View      *clusterview.View
	Replicas  *replicas.Finder
	Store     *openstore.Holder
	Shards    *metashards.Set
	Ownership *ownership.Tracker
	Points    *points.Service
	Passes    *passes.Scheduler
	Clock     *clustertime.Clock
	Logger    *slog.Logger
}

// Checker is safe for concurrent use. It never calls the scheduler while it holds its mutex.
type Checker struct {
	deps Deps

	checks, repairs *semaphore.Weighted
	kick            chan struct{}
	// repaired counts objects.
	repaired atomic.Int64

	mu        sync.Mutex
	tasks     map[kafka.TopicIDPartition]*task
	lastExtra time.Time
}

// task is what is known of one partition's objects. The checker's mutex guards it.
type task struct {
	topic   string
	objects *inspect.State
	// checking is set during a check, which may overlap a pass, and during its repairs.
	checking bool
}

// check is one that is due, or runs.
type check struct {
	passes.Job
	task   *task
	queued time.Time
}

// New returns a checker without partitions.
func New(deps Deps) *Checker {
	return &Checker{
		deps:   deps,
		checks: semaphore.NewWeighted(checksAtOnce), repairs: semaphore.NewWeighted(repairsAtOnce), kick: make(chan struct{}, 1),
	}
}

// Follow takes the partitions that the instance manages, and forgets the others.
func (s *Checker) Follow(managed []passes.Job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	tasks := make(map[kafka.TopicIDPartition]*task, len(managed))
	for _, j := range managed {
		t := s.tasks[j.Partition]
		if t == nil {
			t = &task{objects: s.firstState(j.Partition, len(managed))}
			if j.HasSuspects { // A known fault must not wait for thousands of first checks.
				t.objects.CheckBy(time.Now())
			}
		}
		t.topic = j.Topic
		tasks[j.Partition] = t
	}
	s.tasks = tasks
}

// firstState returns the state of a partition that this instance has just got. Its place in each round is a hash of the partition, so it is
// the same on every instance, and restarts starve no partition. The first check comes early, at a random time.
func (s *Checker) firstState(p kafka.TopicIDPartition, partitions int) *inspect.State {
	interval := s.deps.Settings.CheckInterval
	place := rand.NewPCG(binary.BigEndian.Uint64(p.TopicID[:]), uint64(p.Partition)).Uint64()
	pause := max(s.deps.Settings.Interval, maxTick)
	retry := backoff.Policy{Base: pause, Max: saturate.Mul(pause, maxRetryIntervals)}
	spread := min(interval, time.Duration(partitions+1)*firstCheckPace)
	schedule := inspect.Schedule{Interval: interval, Phase: time.Duration(place % uint64(interval)), Retry: retry}
	return inspect.NewState(schedule, time.Now(), min(interval, firstCheck+rand.N(spread)))
}

// Report returns the findings of a partition.
func (s *Checker) Report(p kafka.TopicIDPartition) (found report.RemoteCheck) {
	s.WithObjects(p, func(objects *inspect.State) { found = objects.Report(time.Now()) })
	return found
}

// WithObjects uses what is known of a partition's objects, if this instance manages them.
func (s *Checker) WithObjects(p kafka.TopicIDPartition, use func(*inspect.State)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.tasks[p]; t != nil {
		use(t.objects)
	}
}

// CheckAllNow begins a round out of turn.
func (s *Checker) CheckAllNow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.tasks {
		t.objects.CheckBy(time.Now())
	}
	lifecycle.Wake(s.kick)
}

// Run starts the checks that are due.
func (s *Checker) Run(ctx context.Context) {
	var checks sync.WaitGroup
	defer checks.Wait()
	tick := min(s.deps.Settings.CheckInterval/2, maxTick)
	wasAway := false
	for {
		isAway := s.deps.Ownership.StoreUnavailable() != nil
		s.followStore(wasAway, isAway)
		wasAway = isAway
		if all := s.StartChecks(ctx, &checks); !all {
			lifecycle.Wake(s.kick)
		}
		select {
		case <-time.After(lifecycle.UntilTick(time.Now(), tick)):
		case <-s.kick:
		case <-ctx.Done():
			return
		}
	}
}

// StartChecks starts the checks that are due, as slots become free, and reports whether it has started all. It gives up after maxTick, so that
// the caller sorts the checks again, and one that has become urgent meanwhile goes first.
func (s *Checker) StartChecks(ctx context.Context, checks *sync.WaitGroup) (all bool) {
	began := time.Now()
	for _, j := range s.dueChecks() {
		if time.Since(began) > maxTick {
			return false
		}
		if err := s.checks.Acquire(ctx, 1); err != nil {
			return false
		}
		plan := s.beginCheck(j)
		checks.Go(func() {
			ctx := j.Shard.Context()
			result := runWithStoredSuspects(ctx, j, s.NewCheck(ctx, j.Job, plan))
			s.checks.Release(1)
			if repairs := s.endCheck(j, plan, result); len(repairs) > 0 {
				done, err := s.repairFindings(ctx, j, repairs)
				s.endRepairs(j, done, err)
			}
		})
	}
	return true
}

// dueChecks returns the partitions to check, with the one that has waited longest first.
func (s *Checker) dueChecks() (due []check) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for p, t := range s.tasks {
		at := t.objects.Due()
		if t.checking || at.After(now) {
			continue
		}
		if shard, err := s.deps.Shards.Of(p); err == nil {
			due = append(due, check{Job: passes.Job{Partition: p, Topic: t.topic, Shard: shard}, task: t, queued: at})
		}
	}
	slices.SortFunc(due, func(a, b check) int { return a.queued.Compare(b.queued) })
	return due
}

// beginCheck returns the plan of a check. Each partition gets an equal share of the bytes that a round may read as a sample.
func (s *Checker) beginCheck(j check) inspect.Plan {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.task.checking = true
	ofRound := float64(s.deps.Settings.SampleRate) * s.deps.Settings.CheckInterval.Seconds()
	return j.task.objects.Begin(time.Now(), ofRound/float64(max(1, len(s.tasks))))
}

// Inspector returns the reader for checks, which counts towards the quota of fetches.
func (s *Checker) Inspector() inspect.Reader {
	return inspect.Reader{Store: s.deps.Store.Manager(), Quota: s.deps.Limits.Fetching}
}

// NewCheck returns a check of one partition. Its result is the caller's alone.
func (s *Checker) NewCheck(ctx context.Context, j passes.Job, plan inspect.Plan) *inspect.Check {
	return &inspect.Check{
		Judge: inspect.Judge{Reader: s.Inspector(), Prefix: s.deps.Store.Prefix(), Moves: s.deps.View.Moves(), Plan: plan},
		Segments: func(ctx context.Context) (remotestate.Segments, error) {
			segments, err := j.Shard.Segments(ctx, j.Partition)
			if err != nil || segments.IsEmpty() {
				return segments, err
			}
			return segments, s.deps.Ownership.MayAskStore(ctx)
		},
		Replicas: func(ctx context.Context) keeper.Logs { return s.deps.Replicas.LogsOf(ctx, j.Partition) },
		Needed: func(markedMs int64) bool { // A clock in doubt makes everything look needed, even what a pass is deleting.
			return !s.deps.Clock.InDoubt() && s.deps.Points.Need(ctx, j.Topic, j.Partition.TopicID, time.UnixMilli(markedMs))
		},
	}
}

// endCheck publishes a result, and returns what to repair.
func (s *Checker) endCheck(j check, plan inspect.Plan, result inspect.Result) []inspect.Finding {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	objects := j.task.objects
	before := objects.Report(now).Faults
	repairs := objects.End(now, plan, result)
	j.task.checking = len(repairs) > 0
	s.forgetFailedReads(j, before)
	for _, f := range objects.Report(now).Faults {
		if !slices.ContainsFunc(before, func(known report.RemoteFault) bool { return known.Segment == f.Segment }) {
			s.deps.Logger.Warn("the check of the object store has found a fault", "topic", j.Topic, "partition", j.Partition.Partition,
				"fault", f.String(), "on_a_replica", f.Local, "error", f.Failure, "runbook", "remote-lost")
			if f.Kind == report.ObjectMissing {
				s.beginExtraRound(now)
			}
		}
	}
	return repairs
}

// beginExtraRound checks all partitions early, because what deletes one object seldom spares the others. The mutex is held.
func (s *Checker) beginExtraRound(now time.Time) {
	if now.Sub(s.lastExtra) < extraRoundPause {
		return
	}
	s.lastExtra = now
	due := now.Add(firstCheck)
	for _, t := range s.tasks {
		t.objects.CheckBy(due)
		due = due.Add(firstCheckPace)
	}
	s.deps.Points.Suspect()
}

// forgetFailedReads makes the reader forget its failures in the segments that had a fault before this check and have none now, so that they
// are no longer reported. The mutex is held.
func (s *Checker) forgetFailedReads(j check, before []report.RemoteFault) {
	if len(before) == 0 {
		return
	}
	for _, f := range s.deps.Store.Reader().Failures() {
		m := f.Segment
		wasFaulty := slices.ContainsFunc(before, func(fault report.RemoteFault) bool { return fault.Overlaps(m.BaseOffset, m.EndOffset) })
		_, isFaulty := j.task.objects.FaultAt(m.EndOffset)
		if m.TopicID == j.Partition.TopicID && m.Partition == j.Partition.Partition && wasFaulty && !isFaulty {
			s.deps.Store.Reader().Forget(m)
		}
	}
}

func (s *Checker) endRepairs(j check, done []inspect.Finding, failure error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.task.objects.Repaired(time.Now(), done, failure)
	j.task.checking = false
	lifecycle.Wake(s.kick)
}
