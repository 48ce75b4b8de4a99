package passes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Repair restores a missing or damaged segment from a replica. If none has it and mayForget is set, it gives the segment up;
// otherwise it returns keeper.ErrNoReplica. outcome says what was done.
func (s *Scheduler) Repair(ctx context.Context, shard metashards.Shard, e remotestate.Entry, mayForget bool) (outcome string, err error) {
	err = s.InPlaceOfPass(ctx, Job{Partition: e.Partition, Topic: e.Topic, Shard: shard}, func(p *keeper.Pass, lag *keeper.Lag) (err error) {
		outcome, err = s.restoreOrForget(ctx, p, lag, e, mayForget)
		return err
	})
	return outcome, err
}

func (s *Scheduler) restoreOrForget(ctx context.Context, p *keeper.Pass, lag *keeper.Lag, e remotestate.Entry, mayForget bool) (string, error) {
	nodes := s.ReplicasOf(e.Partition)
	var unanswered error
	if mayForget { // This comes first, so that a replica which returns meanwhile is not passed over.
		unanswered = p.RequireAnswers(ctx, nodes)
	}
	if err := p.Restore(ctx, e, nodes); !mayForget || !errors.Is(err, keeper.ErrNoReplica) {
		return "restored from a replica", err
	}
	if unanswered != nil {
		return "", unanswered
	}
	return fmt.Sprintf("discarded offsets %d-%d", e.StartOffset, e.EndOffset), p.Forget(ctx, e, lag)
}

// RebuildIndex replaces a missing or damaged index object by the footers of its segments. If some of those are lost too, it gives them
// up if mayForget is set, and otherwise returns keeper.ErrIncomplete.
func (s *Scheduler) RebuildIndex(ctx context.Context, shard metashards.Shard, x *remotelog.Index, mayForget bool) error {
	j := Job{Partition: x.Object.Partition, Topic: x.Object.Topic, Shard: shard}
	return s.InPlaceOfPass(ctx, j, func(p *keeper.Pass, _ *keeper.Lag) error {
		nodes := s.ReplicasOf(j.Partition)
		if mayForget {
			if err := p.RequireAnswers(ctx, nodes); err != nil {
				return err
			}
		}
		return p.Rebuild(ctx, x, nodes, mayForget)
	})
}

// InPlaceOfPass does some work with a partition's leader while no pass runs. The next pass is then due at once.
func (s *Scheduler) InPlaceOfPass(ctx context.Context, j Job, work func(*keeper.Pass, *keeper.Lag) error) error {
	t, err := s.claimTask(ctx, j.Partition, j.Topic)
	if err != nil {
		return err
	}
	j.task = t
	lag := t.Lag
	defer func() { s.releaseTask(t, lag) }()
	image := s.Image()
	p := s.NewPass(j, image)
	p.Node, err = s.LeaderOf(image, j.Partition)
	if err != nil {
		return err
	}
	return work(p, &lag)
}

// claimTask asks the pass over a partition to stop, waits for it, and keeps others from starting until releaseTask.
func (s *Scheduler) claimTask(ctx context.Context, p kafka.TopicIDPartition, topic string) (*task, error) {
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
		t.changed = true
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
	t.Running, t.done = true, make(chan struct{})
	return t, nil
}

func (s *Scheduler) releaseTask(t *task, lag keeper.Lag) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.Running, t.Lag, t.Due = false, lag, time.Time{}
	close(t.done)
	s.Wake()
}
