package sharewindow

import (
	"time"

	"chancery.example/chancery.git/services/kafka/sharestate"
)

func (r *run) inBackoff() bool { return r.state == sharestate.Available && r.deadline > 0 }

// backoffEnd returns when a record may be delivered again whose latest delivery has just failed, or 0 for at once. The time is rounded
// up, so that records that fail one after the other share a run and a wake-up.
func (l *Limits) backoffEnd(now time.Duration, deliveries int16) time.Duration {
	delay := l.Backoff.Delay(int(deliveries))
	if delay == 0 {
		return 0
	}
	step := max(1, min(delay/8, time.Second))
	return (now + delay + step - 1).Truncate(step)
}

// endBackoffs makes the records that are due available. It also shortens the backoffs that are longer than the limits now allow.
func (w *Window) endBackoffs(now time.Duration) {
	for i := range w.runs {
		r := &w.runs[i]
		if !r.inBackoff() {
			continue
		}
		r.deadline = min(r.deadline, w.Limits.backoffEnd(now, r.count))
		if r.deadline <= now {
			r.deadline = 0
		}
	}
}
