package activity

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// stalledAfter is how long a replica must have made no progress to count in the metric.
const stalledAfter = time.Minute

// followerOf is a node that follows the partition of a local replica.
type followerOf struct {
	replica *replica.Replica
	node    int32
}

// sampleProgress watches the followers outside the ISR, whatever has made them. Each watches itself, since only it knows of its
// truncations and its waits. The leader stands in for the target of a move that is down. The caller holds mu.
func (m *Monitor) sampleProgress(all []*replica.Replica, now time.Time) {
	image := m.replicas.Applied()
	before := m.progress
	m.progress = map[followerOf]progress{}
	note := func(f followerOf, at position) { m.progress[f] = before[f].next(now, at) }
	for _, r := range all {
		switch p := image.Partition(r.Key().TopicID, r.Key().Partition); {
		case p == nil, p.Leader == metadata.NoLeader:
		case p.Leader == m.id:
			for _, id := range p.AddingReplicas {
				if b := image.Broker(id); b == nil || b.Fenced {
					note(followerOf{r, id}, position{})
				}
			}
		case !slices.Contains(p.ISR, m.id):
			v := r.View()
			note(followerOf{r, m.id}, position{
				leaderEpoch: v.LeaderEpoch, logEnd: v.LogEnd, truncations: v.Truncations, awaitsTurn: m.replicas.AwaitsTurn(r),
			})
		}
	}
}

func (m *Monitor) progressOf(r *replica.Replica, node int32) progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.progress[followerOf{r, node}]
}

// StalledReplicas counts the watched followers that make no progress.
func (m *Monitor) StalledReplicas() (count int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.progress {
		if p.stalledFor() >= stalledAfter {
			count++
		}
	}
	return count
}
