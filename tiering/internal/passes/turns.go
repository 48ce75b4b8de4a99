package passes

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/tiering/internal/keeper"
)

// Tenants get equal time in the slots for passes, and a tenant's topics take turns. So more topics or partitions gain nothing.

// turn is a topic's use of the slots. The scheduler's mutex guards it.
type turn struct {
	// spent is how long the topic's passes have run since its last turn ended.
	spent time.Duration
	ended time.Time
}

// spend adds a pass to a topic's turn, and reports whether that has ended the turn.
func (s *Scheduler) spend(topic string, began, ended time.Time) bool {
	s.passTime.Charge(tenant.PrefixOf(topic), ended.Sub(began))
	t := s.turns[topic]
	t.spent += ended.Sub(began)
	isOver := t.spent >= keeper.Turn
	if isOver {
		t = turn{ended: ended}
	}
	s.turns[topic] = t
	return isOver
}

// sortByTurn puts the tenant first that has had the least time, and of its passes the one that has waited longest. The end of a topic's
// turn sends all its passes behind the tenant's others.
func (s *Scheduler) sortByTurn(jobs []Job) {
	for i := range jobs {
		j := &jobs[i]
		j.tenantUsage = s.passTime.Usage(tenant.PrefixOf(j.Topic))
		j.queued = j.task.Due
		if ended := s.turns[j.Topic].ended; ended.After(j.queued) {
			j.queued = ended
		}
	}
	slices.SortFunc(jobs, func(a, b Job) int {
		return cmp.Or(cmp.Compare(a.tenantUsage, b.tenantUsage), a.queued.Compare(b.queued), a.task.Due.Compare(b.task.Due))
	})
}

// measureTimeout bounds how long one leader holds up the measuring of other partitions.
const measureTimeout = 5 * time.Second

// measureWaiting brings the lag of partitions that wait for a slot up to date, once in each interval.
func (s *Scheduler) measureWaiting(ctx context.Context, waiting []Job) {
	silent := map[int32]bool{}
	for _, j := range waiting {
		s.mu.Lock()
		t := j.task
		now := time.Now()
		lag := t.Lag
		measured := t.measured
		isStale := !t.Running && now.Sub(t.Due) >= maxTick && now.Sub(measured) >= s.deps.Settings.Interval
		s.mu.Unlock()
		if ctx.Err() != nil {
			return
		}
		if !isStale {
			continue
		}
		image := s.deps.View.Newest()
		p := s.NewPass(j, image)
		leader, err := s.deps.Replicas.LeaderOf(image, j.Partition)
		if err != nil || silent[leader.ID] || !p.Config.RemoteStorageEnable {
			continue
		}
		p.Node = leader
		asking, cancel := context.WithTimeout(j.Shard.Context(), measureTimeout)
		err = p.Measure(asking, &lag)
		silent[leader.ID] = errors.Is(asking.Err(), context.DeadlineExceeded)
		cancel()
		s.mu.Lock()
		// A pass that has begun meanwhile knows better.
		if err == nil && !t.Running && t.measured.Equal(measured) {
			t.Lag = lag
			t.measured = now
		}
		s.mu.Unlock()
	}
}
