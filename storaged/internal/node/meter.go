package node

import (
	"sync"
	"time"
)

// meterWindow is the length of a window. A meter covers the current window and the previous one.
const meterWindow = time.Second

// meter measures what clients produce. It may be used from any goroutine.
type meter struct {
	mu sync.Mutex
	// began is the start of the current window, bytes its total, and before the previous window's total.
	began         time.Time
	bytes, before int64
}

func (m *meter) add(now time.Time, bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.turn(now)
	m.bytes += int64(bytes)
}

// perSecond returns the rate, which is at least 1 if there was any traffic.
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
		m.began = now
		m.bytes = 0
		m.before = 0
	case passed >= meterWindow:
		m.began, m.bytes, m.before = m.began.Add(meterWindow), 0, m.bytes
	}
}
