package flows

import (
	"sync"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
)

// period is the least time over which a Meter takes its mean.
const period = 500 * time.Millisecond

// Meter applies the rule to polls. A poll that waits has nothing on its way, and nobody knows what it will bring. So the meter takes the
// mean of the bytes on their way from the answers. It is safe for concurrent use.
type Meter struct {
	Rule Rule

	mu sync.Mutex
	// began is the start of the period. byteSeconds adds up the size of each answer, multiplied by its time on the way.
	began              time.Time
	bytes, byteSeconds float64
	// busyRate is the bytes a second at which one flow was busy; 0 while the polls are not spread. neededAt is when they last had half of it.
	busyRate float64
	neededAt time.Time
}

// Bytes returns the records of a result that have crossed a connection. Those in files have not.
func Bytes(res *storage.FetchResult) (bytes int) {
	for i := range res.Partitions {
		bytes += res.Partitions[i].Records.Buffers.Len()
	}
	return bytes
}

// Note adds the result of a poll, and reports whether it ends a period.
func (m *Meter) Note(res *storage.FetchResult, sentAt, now time.Time) (ended bool) {
	bytes := float64(Bytes(res))
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.began.IsZero() {
		m.began = sentAt
	}
	m.bytes += bytes
	m.byteSeconds += bytes * max(now.Sub(sentAt)-res.Waited, 0).Seconds()
	if now.Sub(m.began) < period {
		return false
	}
	m.endPeriod(now)
	return true
}

// endPeriod compares rates once the polls are spread, because they then have less on their way for the same load.
func (m *Meter) endPeriod(now time.Time) {
	seconds := now.Sub(m.began).Seconds()
	rate := m.bytes / seconds
	busy := m.Rule.Busy(int(m.byteSeconds / seconds))
	if busy && m.busyRate == 0 {
		m.busyRate = rate
	}
	if busy || rate >= m.busyRate/2 {
		m.neededAt = now
	}
	if now.Sub(m.neededAt) >= Linger {
		m.busyRate = 0
	}
	m.began = now
	m.bytes = 0
	m.byteSeconds = 0
}

// Spreads reports whether the polls need more than one flow.
func (m *Meter) Spreads() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.busyRate > 0
}
