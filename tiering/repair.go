package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// repair restores a missing or damaged segment from a replica. If none has it and mayForget is set, it gives the segment up;
// otherwise it returns keeper.ErrNoReplica. outcome says what was done.
func (s *Server) repair(ctx context.Context, shard ownedShard, e remotestate.Entry, mayForget bool) (outcome string, err error) {
	t, err := s.claimTask(ctx, e.Partition, e.Topic)
	if err != nil {
		return "", err
	}
	lag := t.lag
	defer func() { s.releaseTask(t, lag) }()
	image := s.image.Load()
	p := s.newPass(job{partition: e.Partition, topic: e.Topic, shard: shard, task: t}, image)
	if p.Node, err = s.leaderOf(image, e.Partition); err != nil {
		return "", err
	}
	nodes := s.replicasOf(e.Partition)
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
	return fmt.Sprintf("discarded offsets %d-%d", e.StartOffset, e.EndOffset), p.Forget(ctx, e, &lag)
}

// replicasOf returns the nodes that have a partition.
func (s *Server) replicasOf(p kafka.TopicIDPartition) (nodes []keeper.Node) {
	partition := s.image.Load().Partition(p.TopicID, p.Partition)
	if partition == nil {
		return nil
	}
	for _, id := range partition.Replicas {
		if node, err := s.deps.Nodes(id); err == nil {
			nodes = append(nodes, keeper.Node{ID: id, Tier: node})
		}
	}
	return nodes
}

func (s *Server) logsOf(ctx context.Context, p kafka.TopicIDPartition) keeper.Logs {
	return keeper.DescribeAll(ctx, s.replicasOf(p), s.image.Load().Offset(), p)
}

// repairFindings repairs what the continuous check has found, and gives nothing up. It returns what it has repaired, and its first error.
func (s *Server) repairFindings(ctx context.Context, j job, found []inspect.Finding) (done []inspect.Finding, failure error) {
	if err := s.rounds.repairs.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.rounds.repairs.Release(1)
	if err := s.mayRepair(ctx, j); err != nil {
		return nil, err
	}
	for _, f := range found {
		var err error
		if f.Index {
			err = s.rebuildIndex(ctx, j.shard, f.OfIndex, false)
		} else {
			_, err = s.repair(ctx, j.shard, f.Entry, false)
		}
		switch {
		case err == nil:
			done = append(done, f)
			s.rounds.repaired.Add(1)
		case errors.Is(err, keeper.ErrNoReplica), errors.Is(err, keeper.ErrIncomplete):
			failure = cmp.Or(failure, err)
		default: // The others would fail alike, and each attempt may leave an upload to delete.
			return done, cmp.Or(failure, err)
		}
	}
	return done, failure
}

// mayRepair returns why a partition's faults are only reported, or nil.
func (s *Server) mayRepair(ctx context.Context, j job) error {
	switch standing, err := s.guardOf(j.shard).Standing(ctx); {
	case err != nil:
		return err
	case !standing.MayCopy() || s.unconfirmed():
		return errors.New("this cluster does not own the store, and repairs nothing")
	case !s.topicConfig(s.image.Load(), j.topic).RemoteStorageEnable:
		return errors.New("the topic is not tiered, so nothing is uploaded")
	}
	return nil
}

// rebuildIndex replaces a missing or damaged index object by the footers of its segments. If some of those are lost too, it gives them
// up if mayForget is set, and otherwise returns keeper.ErrIncomplete.
func (s *Server) rebuildIndex(ctx context.Context, shard ownedShard, x *remotelog.Index, mayForget bool) error {
	of, topic := x.Object.Partition, x.Object.Topic
	t, err := s.claimTask(ctx, of, topic)
	if err != nil {
		return err
	}
	defer s.releaseTask(t, t.lag)
	image := s.image.Load()
	p := s.newPass(job{partition: of, topic: topic, shard: shard, task: t}, image)
	if p.Node, err = s.leaderOf(image, of); err != nil {
		return err
	}
	nodes := s.replicasOf(of)
	if mayForget {
		if err := p.RequireAnswers(ctx, nodes); err != nil {
			return err
		}
	}
	return p.Rebuild(ctx, x, nodes, mayForget)
}

// claimTask asks the pass over a partition to stop, waits for it, and keeps others from starting until releaseTask.
func (s *Server) claimTask(ctx context.Context, p kafka.TopicIDPartition, topic string) (*task, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tasks[p]
	if t == nil {
		t = &task{topic: topic}
		s.tasks[p] = t
	}
	t.repairs++
	defer func() { t.repairs-- }()
	for t.running && ctx.Err() == nil {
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
	t.running, t.done = true, make(chan struct{})
	return t, nil
}

func (s *Server) releaseTask(t *task, lag keeper.Lag) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.running, t.lag, t.due = false, lag, time.Time{}
	close(t.done)
	s.wake()
}
