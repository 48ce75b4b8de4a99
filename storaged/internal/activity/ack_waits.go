package activity

import (
	"math"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// This file says how long acks=all waits for each follower, and which of them is slow.

// slowerBy is how many times longer than another follower a slow one takes. If all are late, the leader is slow or the cluster is full.
const slowerBy = 4

// waitTotals counts the appends for which one follower was the last to confirm, and the time that they have waited.
type waitTotals struct {
	appends, microseconds int64
	// quickest is the shortest wait since the sample before, or 0.
	quickest time.Duration
}

// meanMsSince is 0 without appends.
func (t waitTotals) meanMsSince(before waitTotals) float64 {
	return float64((t.microseconds-before.microseconds)/max(1, t.appends-before.appends)) / 1000
}

func (m *Monitor) eachFollower(yield func(int32, *replica.AckWaits) bool) {
	m.replicas.Env().Metrics.AckWaits.Range(func(key, value any) bool {
		follower, _ := key.(int32)
		waits, _ := value.(*replica.AckWaits)
		return yield(follower, waits)
	})
}

func (m *Monitor) waitTotals() map[int32]waitTotals {
	out := map[int32]waitTotals{}
	for follower, waits := range m.eachFollower {
		out[follower] = waitTotals{waits.Appends.Load(), waits.Microseconds.Load(), time.Duration(waits.Quickest.Load())}
	}
	return out
}

// sampleWaits ends an interval. The mutex is held.
func (m *Monitor) sampleWaits() {
	totals := m.waitTotals()
	for _, waits := range m.eachFollower {
		waits.Quickest.Store(0)
	}
	before := m.waits[(m.samples-1)%len(m.waits)]
	m.waits[m.samples%len(m.waits)] = totals
	slowFor := map[int32]time.Duration{}
	for follower := range totals {
		if wasSlow(follower, before, totals, m.roundTripMs(follower, totals)) {
			slowFor[follower] = m.slowFor[follower] + report.SampleInterval
		}
	}
	m.slowFor = slowFor
}

// wasSlow judges a follower by the appends between two samples. It is slow if its distance does not explain their wait, and they have
// waited slowerBy times as long as for the quickest other follower.
func wasSlow(follower int32, before, after map[int32]waitTotals, roundTripMs float64) bool {
	mean := after[follower].meanMsSince(before[follower])
	return !report.IsDueToDistance(mean, roundTripMs) && mean >= slowerBy*quickestOtherMs(follower, before, after)
}

// quickestOtherMs is the lowest mean wait for another follower. It is 0 if no other was ever the last to confirm.
func quickestOtherMs(follower int32, before, after map[int32]waitTotals) float64 {
	lowest := math.Inf(1)
	for other, total := range after {
		if other != follower && total.appends > before[other].appends {
			lowest = min(lowest, total.meanMsSince(before[other]))
		}
	}
	if math.IsInf(lowest, 1) {
		return 0
	}
	return lowest
}

// roundTripMs is an upper bound of the network's round trip to a follower: the quickest recent probe or append. Probes usually win,
// because they do not wait for the follower's disk. But they come at regular times, so all of them may fall into the pauses of a process
// that stalls regularly, while some append gets through. The mutex is held.
func (m *Monitor) roundTripMs(follower int32, current map[int32]waitTotals) float64 {
	shortest := m.roundTrip(follower)
	for _, totals := range append(m.waits[:], current) {
		if quickest := totals[follower].quickest; quickest > 0 && (shortest == 0 || quickest < shortest) {
			shortest = quickest
		}
	}
	return float64(shortest.Microseconds()) / 1000
}

// ackWaits covers the appends that have been confirmed in the last minute. It asks no replica.
func (m *Monitor) ackWaits() map[int32]*report.AckWait {
	totals := m.waitTotals()
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.waits[m.windowStart()%len(m.waits)]
	rows := map[int32]*report.AckWait{}
	for follower, total := range totals {
		n := total.appends - before[follower].appends
		if n <= 0 {
			continue
		}
		row := &report.AckWait{
			Leader: m.id, Follower: follower, Appends: n,
			MeanWaitMs: total.meanMsSince(before[follower]), RoundTripMs: m.roundTripMs(follower, totals),
		}
		if m.slowFor[follower] >= report.SaturatedAfter { // One pause or restart is no slowness.
			row.SlowSeconds = m.slowFor[follower].Seconds()
		}
		rows[follower] = row
	}
	return rows
}
