package tiering

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/saturate"
	"chancery.example/chancery.git/services/lib/backoff"
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/tiering/internal/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// The continuous check compares each partition with the store once in a round, and at once when a read or Confirm has met a fault.
// Its result is the only source of findings and of automatic repairs.

const (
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

// rounds is the state of the loop that starts checks.
type rounds struct {
	checks, repairs *semaphore.Weighted
	kick            chan struct{}
	// repaired counts objects.
	repaired atomic.Int64
	// lastExtra is guarded by the server's mutex.
	lastExtra time.Time
}

func newRounds() rounds {
	return rounds{checks: semaphore.NewWeighted(checksAtOnce), repairs: semaphore.NewWeighted(repairsAtOnce), kick: make(chan struct{}, 1)}
}

// objectsOf returns what is known of the objects of a task's partition. The mutex is held.
func (s *Server) objectsOf(p kafka.TopicIDPartition, t *task) *inspect.State {
	if t.objects == nil {
		interval := s.settings.checkInterval
		place := rand.NewPCG(binary.BigEndian.Uint64(p.TopicID[:]), uint64(p.Partition)).Uint64()
		pause := max(s.settings.interval, maxTick)
		retry := backoff.Policy{Base: pause, Max: saturate.Mul(pause, maxRetryIntervals)}
		spread := min(interval, time.Duration(len(s.tasks)+1)*firstCheckPace)
		schedule := inspect.Schedule{Interval: interval, Phase: time.Duration(place % uint64(interval)), Retry: retry}
		t.objects = inspect.NewState(schedule, time.Now(), min(interval, firstCheck+rand.N(spread)))
	}
	return t.objects
}

// withObjects uses what is known of a partition's objects, if this instance manages them.
func (s *Server) withObjects(p kafka.TopicIDPartition, use func(*inspect.State)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.tasks[p]; t != nil {
		use(s.objectsOf(p, t))
	}
}

// checkAllNow begins a round out of turn.
func (s *Server) checkAllNow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p, t := range s.tasks {
		s.objectsOf(p, t).CheckBy(time.Now())
	}
	lifecycle.Wake(s.rounds.kick)
}

// runRounds starts the checks that are due.
func (s *Server) runRounds(ctx context.Context) {
	var checks sync.WaitGroup
	defer checks.Wait()
	tick := min(s.settings.checkInterval/2, maxTick)
	for {
		s.startChecks(ctx, &checks)
		select {
		case <-time.After(lifecycle.UntilTick(time.Now(), tick)):
		case <-s.rounds.kick:
		case <-ctx.Done():
			return
		}
	}
}

// startChecks returns when all checks that were due have a slot, or earlier to let an urgent one go first.
func (s *Server) startChecks(ctx context.Context, checks *sync.WaitGroup) {
	began := time.Now()
	for _, j := range s.dueChecks() {
		if time.Since(began) > maxTick {
			lifecycle.Wake(s.rounds.kick)
			return
		}
		if err := s.rounds.checks.Acquire(ctx, 1); err != nil {
			return
		}
		plan := s.beginCheck(j)
		checks.Go(func() {
			ctx := j.shard.Context()
			result := s.checkObjects(ctx, j, plan)
			s.rounds.checks.Release(1)
			if repairs := s.endCheck(j, plan, result); len(repairs) > 0 {
				done, err := s.repairFindings(ctx, j, repairs)
				s.endRepairs(j, done, err)
			}
		})
	}
}

// dueChecks returns the partitions to check, with the one that has waited longest first.
func (s *Server) dueChecks() (due []job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for p, t := range s.tasks {
		at := s.objectsOf(p, t).Due()
		if t.checking || at.After(now) {
			continue
		}
		if shard, err := s.find(p); err == nil {
			due = append(due, job{partition: p, topic: t.topic, shard: shard, task: t, queued: at})
		}
	}
	slices.SortFunc(due, func(a, b job) int { return a.queued.Compare(b.queued) })
	return due
}

func (s *Server) beginCheck(j job) inspect.Plan {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.task.checking = true
	ofRound := float64(s.settings.sampleRate) * s.settings.checkInterval.Seconds()
	return j.task.objects.Begin(time.Now(), ofRound/float64(max(1, len(s.tasks))))
}

func (s *Server) checkObjects(ctx context.Context, j job, plan inspect.Plan) inspect.Result {
	c := inspect.Check{
		Reader: s.inspector(), Prefix: s.claims.Prefix, Moves: s.moves(), Plan: plan,
		Segments: func(ctx context.Context) (remotestate.Segments, error) {
			segments, err := segmentsOf(ctx, j.shard, j.partition)
			if err != nil || segments.IsEmpty() {
				return segments, err
			}
			return segments, s.mayAskStore(ctx)
		},
		Replicas: func(ctx context.Context) keeper.Logs { return s.logsOf(ctx, j.partition) },
		Needed: func(markedMs int64) bool { // A clock in doubt makes everything look needed, even what a pass is deleting.
			return !s.deps.Clock.InDoubt() && s.pointsNeed(ctx, j.topic, j.partition.TopicID, time.UnixMilli(markedMs))
		},
	}
	return runWithStoredSuspects(ctx, j, &c)
}

// mayAskStore returns nil if the store's answers are about the cluster's objects.
func (s *Server) mayAskStore(ctx context.Context) error {
	if err := s.store.Unavailable(); err != nil {
		return err
	}
	return s.recognizeStore(ctx)
}

func (s *Server) inspector() inspect.Reader {
	return inspect.Reader{Store: s.store, Quota: s.settings.limits.fetching}
}

// endCheck publishes a result, and returns what to repair.
func (s *Server) endCheck(j job, plan inspect.Plan, result inspect.Result) []inspect.Finding {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, objects := time.Now(), j.task.objects
	before := objects.Report(now).Faults
	repairs := objects.End(now, plan, result)
	j.task.checking = len(repairs) > 0
	s.forgetFailedReads(j, before)
	for _, f := range objects.Report(now).Faults {
		if !slices.ContainsFunc(before, func(known report.RemoteFault) bool { return known.Segment == f.Segment }) {
			s.deps.Logger.Warn("the check of the object store has found a fault", "topic", j.topic, "partition", j.partition.Partition,
				"fault", f.String(), "on_a_replica", f.Local, "error", f.Failure, "runbook", "remote-lost")
			if f.Kind == report.ObjectMissing {
				s.beginExtraRound(now)
			}
		}
	}
	return repairs
}

// beginExtraRound checks all partitions early, because what deletes one object seldom spares the others. The mutex is held.
func (s *Server) beginExtraRound(now time.Time) {
	if now.Sub(s.rounds.lastExtra) < extraRoundPause {
		return
	}
	s.rounds.lastExtra = now
	due := now.Add(firstCheck)
	for p, t := range s.tasks {
		s.objectsOf(p, t).CheckBy(due)
		due = due.Add(firstCheckPace)
	}
	if p := s.points.Load(); p != nil {
		p.watch.Suspect()
	}
}

// forgetFailedReads ends the reports of the reads that have met faults which are gone. The mutex is held.
func (s *Server) forgetFailedReads(j job, before []report.RemoteFault) {
	if len(before) == 0 {
		return
	}
	for _, f := range s.reader.Failures() {
		m := f.Segment
		wasFaulty := slices.ContainsFunc(before, func(fault report.RemoteFault) bool { return fault.Overlaps(m.BaseOffset, m.EndOffset) })
		_, isFaulty := j.task.objects.FaultAt(m.EndOffset)
		if m.TopicID == j.partition.TopicID && m.Partition == j.partition.Partition && wasFaulty && !isFaulty {
			s.reader.Forget(m)
		}
	}
}

func (s *Server) endRepairs(j job, done []inspect.Finding, failure error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.task.objects.Repaired(time.Now(), done, failure)
	j.task.checking = false
	lifecycle.Wake(s.rounds.kick)
}
