package node

import (
	"sync"
	"time"
)

// meterWindow is over how long a meter counts: the current window and the one before.
const meterWindow = time.Second

// meter measures what clients produce. It may be used from any goroutine.
type meter struct {
	mu sync.Mutex
	// began is when the current window did, bytes what it has, before what the one before it had.
	began         time.Time
	bytes, before int64
}

func (m *meter) add(now time.Time, bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.turn(now)
	m.bytes += int64(bytes)
}

// perSecond is at least 1 while there was anything.
func (m *meter) perSecond(now time.Time) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.turn(now)
	if m.bytes+m.before == 0 {
		return 0
	}
	return max(1, int64(float64(m.bytes+m.before)/(meterWindow+now.Sub(m.began)).Seconds()))
}

func (m *meter) turn(now time.Time) {
	switch passed := now.Sub(m.began); {
	case passed >= 2*meterWindow:
		m.began, m.bytes, m.before = now, 0, 0
	case passed >= meterWindow:
		m.began, m.bytes, m.before = m.began.Add(meterWindow), 0, m.bytes
	}
}
