// Package activity is a storage node's part of the reports about traffic, replicas, refusals and transactions.
//
// It owns the recent history of the replicas' counters, and keeps nothing for idle replicas. It must never change a replica.
package activity

import (
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/cluster/topictraffic"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/rpc/reportrpc"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/replicaset"
)

const (
	windowSlots  = int(report.RateWindow / report.SampleInterval)
	historySlots = int(report.HistoryLength / report.SampleInterval)
	// Samples are aligned to the wall clock, to within tick, so that those of all nodes add up.
	tick = time.Second
)

// Monitor samples the replicas of a node. It is safe for concurrent use.
type Monitor struct {
	id       int32
	replicas *replicaset.Set
	// roundTrip returns the time of the quickest recent probe of a node, or 0.
	roundTrip func(node int32) time.Duration

	mu sync.Mutex
	// samples counts the samples taken, and indexes the rings. Sample 0 is the start.
	samples   int
	sampledAt [historySlots + 1]time.Time
	recent    map[*replica.Replica]*[windowSlots]counts
	history   map[string]*[historySlots]rates
	// waits holds the followers' totals at each of the last samples.
	waits [windowSlots + 1]map[int32]waitTotals
	// slowFor says for how long each follower has been slow without a break.
	slowFor  map[int32]time.Duration
	blocked  map[*replica.Replica]blockage
	progress map[followerOf]progress
	// unreported has the samples since the load report of reportedAt. It is nil if the node sends none.
	unreported map[*replica.Replica]counts
	reportedAt time.Time
	// exported has what scrapes have added to topics since the last sample.
	topics   topictraffic.Counters
	exported map[*replica.Replica]counts
}

// New creates the monitor of a replica set that has not started yet.
func New(id int32, replicas *replicaset.Set, roundTrip func(node int32) time.Duration) *Monitor {
	m := &Monitor{id: id, replicas: replicas, recent: map[*replica.Replica]*[windowSlots]counts{}, history: map[string]*[historySlots]rates{}}
	m.roundTrip = roundTrip
	m.exported = map[*replica.Replica]counts{}
	m.sampledAt[0] = time.Now()
	replicas.Schedule(tick, func() { m.sample(time.Now()) })
	return m
}

// Sources returns the node's reports.
func (m *Monitor) Sources() *reportrpc.Sources {
	s := new(reportrpc.Sources)
	reportrpc.Provide(s, report.HotPartitions, m.hotPartitions)
	reportrpc.Provide(s, report.Throughput, m.throughput)
	reportrpc.Provide(s, report.Refusals, m.refusals)
	reportrpc.Provide(s, report.Truncations, m.truncations)
	reportrpc.Provide(s, report.FullDisks, m.fullDisks)
	reportrpc.Provide(s, report.HungDisks, m.hungDisks)
	reportrpc.Provide(s, report.Strays, m.strays)
	reportrpc.Provide(s, report.Damages, m.damages)
	reportrpc.Provide(s, report.TierWaits, m.tierWaits)
	reportrpc.Provide(s, report.Contents, m.contents)
	reportrpc.Provide(s, report.LaggingReplicas, m.laggingReplicas)
	reportrpc.Provide(s, report.SlowReplicas, m.slowReplicas)
	reportrpc.Provide(s, report.OpenTransactions, m.openTransactions)
	return s
}

func (m *Monitor) sample(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := m.timeOf(m.samples)
	if now.Truncate(report.SampleInterval).Equal(last.Truncate(report.SampleInterval)) {
		return
	}
	m.samples++
	m.sampledAt[m.samples%len(m.sampledAt)] = now
	m.sampleWaits()
	all := m.replicas.All()
	m.sampleTraffic(all, now.Sub(last))
	clear(m.exported)
	m.topics.EndInterval(func(topic string) bool { return m.replicas.Applied().TopicByName(topic) != nil })
	m.sampleBlockages(all, now)
	m.sampleProgress(all, now)
}

func (m *Monitor) timeOf(sample int) time.Time { return m.sampledAt[sample%len(m.sampledAt)] }

// windowStart is the sample from which rates are measured.
func (m *Monitor) windowStart() int { return max(0, m.samples-windowSlots) }

// selected returns the replicas of the topics that a query is about.
func (m *Monitor) selected(q report.TopicsQuery) []*replica.Replica {
	selects := q.Selects(q.Topics)
	return slices.DeleteFunc(m.replicas.All(), func(r *replica.Replica) bool { return !selects(r.Topic()) })
}

func nameOf(r *replica.Replica) report.TopicPartition {
	return report.TopicPartition{Topic: r.Topic(), Partition: r.Key().Partition}
}

// secondsSince returns -1 for the zero time.
func secondsSince(t time.Time) float64 {
	if t.IsZero() {
		return -1
	}
	return float64(time.Since(t).Milliseconds()) / 1000
}
