package activity

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// The indexes of counts and rates.
const (
	bytesIn = iota
	recordsIn
	bytesOut
	recordsCopied
)

type (
	counts [recordsCopied + 1]int64
	// rates is compact, because there is one for each active topic and sample.
	rates [bytesOut + 1]float32
)

func counters(r *replica.Replica) [len(counts{})]*atomic.Int64 {
	a := &r.Activity
	return [...]*atomic.Int64{&a.BytesIn, &a.RecordsIn, &a.BytesOut, &a.RecordsCopied}
}

// sampleTraffic ends an interval. It moves each replica's counters into the current slot of two rings: recent, by replica, and history,
// by topic. That slot is cleared first, and a ring with nothing left is dropped. The mutex is held.
func (m *Monitor) sampleTraffic(all []*replica.Replica, elapsed time.Duration) {
	maps.DeleteFunc(m.recent, func(_ *replica.Replica, ring *[windowSlots]counts) bool {
		ring[m.samples%windowSlots] = counts{}
		return *ring == [windowSlots]counts{}
	})
	maps.DeleteFunc(m.history, func(_ string, ring *[historySlots]rates) bool {
		ring[m.samples%historySlots] = rates{}
		return *ring == [historySlots]rates{}
	})
	for _, r := range all {
		var c counts
		for i, counter := range counters(r) {
			c[i] = counter.Swap(0)
		}
		if c != (counts{}) {
			entry(m.recent, r)[m.samples%windowSlots] = c
			m.exportTraffic(r, c)
		}
		if c[bytesIn]+c[bytesOut] > 0 {
			if m.unreported != nil {
				m.unreported[r] = m.unreported[r].plus(c)
			}
			sum := &entry(m.history, r.Topic())[m.samples%historySlots]
			for i := range sum {
				sum[i] += float32(float64(c[i]) / elapsed.Seconds())
			}
		}
	}
}

// entry returns a map's value for a key, and creates it if there is none.
func entry[K comparable, V any](m map[K]*V, key K) *V {
	if m[key] == nil {
		m[key] = new(V)
	}
	return m[key]
}

// perSecond returns a replica's rates over the window, up to this moment.
func (m *Monitor) perSecond(r *replica.Replica, now time.Time) (out [len(counts{})]float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	seconds := max(now.Sub(m.timeOf(m.windowStart())), tick).Seconds()
	ring := m.recent[r]
	for i, counter := range counters(r) {
		sum := counter.Load()
		for slot := 0; ring != nil && slot < windowSlots; slot++ {
			sum += ring[slot][i]
		}
		out[i] = float64(sum) / seconds
	}
	return out
}

func (m *Monitor) hotPartitions(_ context.Context, q report.TopicsQuery) (out report.Result[report.PartitionLoad]) {
	now := time.Now()
	for _, r := range m.selected(q) {
		if rate := m.perSecond(r, now); rate[bytesIn]+rate[bytesOut] > 0 {
			out.Rows = append(out.Rows, report.PartitionLoad{
				TopicPartition: nameOf(r), Leader: r.View().Leader,
				Rates: report.Rates{BytesInPerSecond: rate[bytesIn], RecordsInPerSecond: rate[recordsIn], BytesOutPerSecond: rate[bytesOut]},
			})
		}
	}
	return out
}

func (m *Monitor) throughput(_ context.Context, q report.ThroughputQuery) (out report.Result[report.Sample]) {
	selects := q.Selects(q.Topics)
	m.mu.Lock()
	defer m.mu.Unlock()
	var sums [historySlots]report.Rates
	for topic, ring := range m.history {
		if !selects(topic) || len(q.Topics) == 0 && internaltopic.ShardKindOf(topic) != 0 {
			continue
		}
		for i, r := range ring {
			sums[i].Add(report.Rates{BytesInPerSecond: float64(r[bytesIn]), RecordsInPerSecond: float64(r[recordsIn]), BytesOutPerSecond: float64(r[bytesOut])})
		}
	}
	for sample := max(1, m.samples-historySlots+1); sample <= m.samples; sample++ {
		// A sample that another node has not taken yet, or has already dropped, would show as a dip.
		at := m.timeOf(sample).Truncate(report.SampleInterval)
		if age := time.Since(at); age > 2*tick && age < report.HistoryLength {
			out.Rows = append(out.Rows, report.Sample{Time: at.UTC(), Rates: sums[sample%historySlots]})
		}
	}
	return out
}
