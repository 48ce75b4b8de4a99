package listener

import (
	"log/slog"
	"time"
)

// Anyone can provoke refusals, so their log is rate limited.
const (
	refusalInterval = 100 * time.Millisecond
	refusalBurst    = 100
)

// logRefusal logs why a client is turned away: as a warning, or beyond the rate limit at debug level.
func (c *Conn) logRefusal(message string, reason any) {
	switch suppressed, ok := c.listener.refusals.Allow(time.Now(), refusalInterval, refusalBurst); {
	case !ok:
		c.log(slog.LevelDebug, message, "reason", reason)
	case suppressed > 0:
		c.log(slog.LevelWarn, message, "reason", reason, "suppressed", suppressed)
	default:
		c.log(slog.LevelWarn, message, "reason", reason)
	}
}
