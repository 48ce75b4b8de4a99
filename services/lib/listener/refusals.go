package listener

import (
	"log/slog"
	"sync"
	"time"

	"chancery.example/chancery.git/services/lib/ratelimit"
)

// Anyone can provoke refusals, so their log is rate limited.
const (
	refusalsPerSecond = 10
	refusalBurst      = 10 * time.Second
)

type refusalLog struct {
	mu         sync.Mutex
	bucket     ratelimit.Bucket
	suppressed int
}

func newRefusalLog() *refusalLog {
	r := &refusalLog{bucket: ratelimit.Bucket{Burst: refusalBurst}}
	r.bucket.SetRate(time.Now(), refusalsPerSecond)
	return r
}

// take reports whether a line may be logged, and how many were not since the last one.
func (r *refusalLog) take(now time.Time) (suppressed int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bucket.Delay(now) > 0 {
		r.suppressed++
		return 0, false
	}
	r.bucket.Take(now, 1)
	suppressed, r.suppressed = r.suppressed, 0
	return suppressed, true
}

// logRefusal logs why a client is turned away: as a warning, or beyond the rate limit at debug level.
func (c *Conn) logRefusal(message string, reason any) {
	switch suppressed, ok := c.listener.refusals.take(time.Now()); {
	case !ok:
		c.log(slog.LevelDebug, message, "reason", reason)
	case suppressed > 0:
		c.log(slog.LevelWarn, message, "reason", reason, "suppressed", suppressed)
	default:
		c.log(slog.LevelWarn, message, "reason", reason)
	}
}
