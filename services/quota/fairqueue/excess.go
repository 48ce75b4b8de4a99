package fairqueue

import "time"

// A record cannot be cut, so one request can exceed what the other tenants may save up. They would lose the excess each time. So
// its flow pauses until they have had as much, or want no more. The pause is bounded, because their paths may be slow or hung.

// maxPause is well below the time after which clients give up.
const maxPause = 10 * time.Second

// pauseForExcess is called when a turn has moved some bytes.
func (q *Queue) pauseForExcess(now time.Time, t *Turn, bytes int64) {
	f := t.flow
	_, long := q.windows(f, true)
	if bytes <= savedBytes(long) || f.paused {
		return
	}
	excess := bytes - savedBytes(longQueueBytes) // Behind this request, the others' windows have shrunk to their least.
	longest := min(now.Sub(t.began)*time.Duration(q.busyBeside(now, f.share)), maxPause)
	q.pauseUntil(f, t.givenBefore+bytes+excess, now.Add(longest))
}

// pauseUntil keeps a flow paused until the lead has reached some bytes. No event says that the others have become idle, so it polls.
func (q *Queue) pauseUntil(f *flow, leadBytes int64, deadline time.Time) {
	now := time.Now()
	f.wake(now) // The silence of a pause is no hang.
	f.paused = q.leadBytes < leadBytes && now.Before(deadline) && q.busyBeside(now, f.share) > 0
	if !f.paused {
		return
	}
	time.AfterFunc(shortQueue, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.pauseUntil(f, leadBytes, deadline)
		q.reconsider(f)
		q.admitWaiting(time.Now())
	})
}

// busyBeside counts the other tenants that have a request in flight, or are just between two.
func (q *Queue) busyBeside(now time.Time, own *share) (tenants int) {
	for _, s := range q.shares {
		for _, f := range s.flows {
			if s != own && !f.paused && (f.inFlightBytes > 0 || now.Sub(f.progressAt) < shortQueue) {
				tenants++
				break
			}
		}
	}
	return tenants
}
