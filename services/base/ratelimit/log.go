package ratelimit

import (
	"sync"
	"time"
)

// Log limits log lines that anyone can provoke. The zero value is ready to use; it is safe for concurrent use.
type Log struct {
	mu         sync.Mutex
	paidAt     time.Time
	suppressed int
}

// Allow reports whether to log a line, given one per interval and a burst of so many lines. If so, it also returns the number of
// lines suppressed since the last one.
func (l *Log) Allow(now time.Time, interval time.Duration, burst int) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	debt := max(0, l.paidAt.Sub(now))
	if debt > time.Duration(burst-1)*interval {
		l.suppressed++
		return 0, false
	}
	l.paidAt = now.Add(debt + interval)
	suppressed = l.suppressed
	l.suppressed = 0
	return suppressed, true
}
