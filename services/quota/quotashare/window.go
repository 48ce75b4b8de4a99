package quotashare

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
)

// Window shares a rate among flows, first come, first served. It is not safe for concurrent use.
//
// It starts to delay when Kafka's sampled window does, and by as much: usage/rate - max(Span, elapsed). Unlike Kafka's it does
// not forget usage while the flows stay busy, so they settle at the rate instead of bursting once per window.
type Window struct {
	// Span is how much of the rate may be used in advance after a pause.
	Span time.Duration

	// charged is all usage so far, and paid is what the rate has allowed up to asOf. A flow waits until paid has reached its finish.
	// busySince is the end of the last pause, and delayed says that a flow has had to wait since then.
	perSecond     float64
	charged, paid float64
	asOf          time.Time
	busySince     time.Time
	delayed       bool
	// last is the finish of the latest request, jumper that of the latest one to skip the queue.
	last, jumper float64
	// waiting are the flows with a queued request, in order.
	waiting []*Flow
}

// advance adds to paid what the rate has allowed since the last call. After a pause it drops the unused credit, and Span begins again.
func (w *Window) advance(now time.Time) {
	if !now.After(w.asOf) {
		return
	}
	w.paid += w.perSecond * now.Sub(w.asOf).Seconds()
	w.asOf = now
	// Delayed flows catch up after a short stall; only a real pause earns them another advance.
	if unused := w.paid - w.charged; unused >= 0 && (!w.delayed || unused >= w.perSecond*w.Span.Seconds()/2) {
		w.paid = w.charged
		w.busySince = now
		w.delayed = false
	}
}

// SetRate sets a positive rate. A higher one shortens the current delays; a lower one does not lengthen them.
func (w *Window) SetRate(now time.Time, perSecond float64) {
	w.advance(now)
	if perSecond < w.perSecond {
		w.paid = w.charged - (w.charged-w.paid)*perSecond/w.perSecond
	}
	w.perSecond = perSecond
}

// Charge records that a flow has used n.
func (w *Window) Charge(now time.Time, f *Flow, n float64) {
	w.advance(now)
	w.charged += n - f.prepaid
	f.finish = w.charged - w.perSecond*max(0, w.Span-w.asOf.Sub(w.busySince)).Seconds()
	w.delayed = w.delayed || f.finish > w.paid
	w.last = f.finish
	f.prepaid = 0
}

// Enqueue queues a request of about n as if it came on the same flow as the one before. It may run once Turn has returned 0, and
// must be charged as usual. One small request at a time runs at once, as all do in Kafka.
func (w *Window) Enqueue(now time.Time, f *Flow, n float64) {
	f.due = w.last
	w.Charge(now, new(Flow), n)
	f.prepaid += n
	f.wanted, w.waiting = n, append(w.waiting, f)
	if n < LargeSeconds*w.perSecond && w.jumper <= w.paid {
		f.due = w.paid
		w.jumper = w.last
	}
}

// Turn returns how long a queued request must still wait.
func (w *Window) Turn(now time.Time, f *Flow) time.Duration {
	w.advance(now)
	wait := ratelimit.DelayOf((min(f.due, w.charged) - w.paid) / w.perSecond)
	if wait == 0 {
		w.Admit(now, f)
	}
	return wait
}

// Admit ends the wait of a queued request.
func (w *Window) Admit(_ time.Time, f *Flow) {
	f.due = min(f.due, w.paid)
	w.waiting = slices.DeleteFunc(w.waiting, func(other *Flow) bool { return other == f })
}

// Withdraw refunds a queued request that will not run, and moves those behind it up.
func (w *Window) Withdraw(now time.Time, f *Flow) {
	at := slices.Index(w.waiting, f)
	if at < 0 {
		return
	}
	w.advance(now)
	w.waiting = slices.Delete(w.waiting, at, at+1)
	for _, behind := range w.waiting[at:] {
		behind.due -= f.wanted
	}
	w.charged -= f.wanted
	w.last -= f.wanted
	f.prepaid -= f.wanted
	w.jumper = min(w.jumper, w.last)
}

// Delay returns how long a flow must still wait, at most an hour.
func (w *Window) Delay(now time.Time, f *Flow) time.Duration {
	w.advance(now)
	return ratelimit.DelayOf((min(f.finish, w.charged) - w.paid) / w.perSecond)
}
