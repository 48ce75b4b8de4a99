package passes

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/tiering/internal/keeper"
)

// InPlaceOfPass does some work with a partition's leader while no pass runs. The next pass is then due at once.
func (s *Scheduler) InPlaceOfPass(ctx context.Context, j Job, work func(*keeper.Pass, *keeper.Lag) error) error {
	t, err := s.claimTask(ctx, j.Partition, j.Topic, true)
	if err != nil {
		return err
	}
	return s.workInPlace(j, t, work, func() { t.Due = time.Time{} })
}

// BetweenPasses is InPlaceOfPass for a step of a round. It stops no pass, and lets one that is due go before the next step, so an
// upload waits for at most one.
func (s *Scheduler) BetweenPasses(ctx context.Context, j Job, work func(*keeper.Pass, *keeper.Lag) error) error {
	for s.passGoesFirst(j.Partition) {
		s.Wake()
		if err := lifecycle.Sleep(ctx, min(max(s.deps.Settings.Interval/10, minTick), maxTick)); err != nil {
			return err
		}
	}
	t, err := s.claimTask(ctx, j.Partition, j.Topic, false)
	if err != nil {
		return err
	}
	return s.workInPlace(j, t, work, func() { t.passGoesFirst = true })
}

func (s *Scheduler) passGoesFirst(p kafka.TopicIDPartition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tasks[p]
	return t != nil && t.passGoesFirst && !t.Due.After(time.Now())
}

// workInPlace does the work of a task that has been claimed, and releases it. last runs under the mutex.
func (s *Scheduler) workInPlace(j Job, t *task, work func(*keeper.Pass, *keeper.Lag) error, last func()) (err error) {
	j.task = t
	lag := t.Lag
	defer func() { s.releaseTask(t, lag, last) }()
	image := s.deps.View.Newest()
	p := s.NewPass(j, image)
	p.Node, err = s.deps.Replicas.LeaderOf(image, j.Partition)
	if err != nil {
		return err
	}
	return work(p, &lag)
}

// claimTask waits for the pass over a partition, which it may ask to stop, and keeps others from starting until releaseTask.
func (s *Scheduler) claimTask(ctx context.Context, p kafka.TopicIDPartition, topic string, stopsPass bool) (*task, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tasks[p]
	if t == nil {
		t = &task{Progress: Progress{Topic: topic}}
		s.tasks[p] = t
	}
	t.repairs++
	defer func() { t.repairs-- }()
	for t.Running && ctx.Err() == nil {
		t.changed = t.changed || stopsPass
		done := t.done
		s.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	t.Running = true
	t.done = make(chan struct{})
	return t, nil
}

func (s *Scheduler) releaseTask(t *task, lag keeper.Lag, last func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.Running = false
	t.Lag = lag
	last()
	close(t.done)
	if !t.Due.After(time.Now()) {
		s.Wake()
	}
}
