package fairqueue

import (
	"container/heap"
	"slices"
	"time"
)

// A blocked flow can go on after an answer to its own tenant, when the lead has advanced far enough, or when a probe or a pause ends.
// Only those events look at it, so the cost of a turn hardly depends on how many tenants wait.

// blockedFlows is a heap, with the flow first that awaits the lowest lead.
type blockedFlows []*flow

func (b blockedFlows) Len() int { return len(b) }

func (b blockedFlows) Less(i, j int) bool { return b[i].awaitedLeadBytes < b[j].awaitedLeadBytes }

func (b blockedFlows) Swap(i, j int) {
	b[i], b[j] = b[j], b[i]
	b[i].blockedIndex = i
	b[j].blockedIndex = j
}

func (b *blockedFlows) Push(added any) {
	f, _ := added.(*flow)
	f.blockedIndex = len(*b)
	*b = append(*b, f)
}

func (b *blockedFlows) Pop() any {
	*b = slices.Delete(*b, len(*b)-1, len(*b))
	return nil
}

func (q *Queue) enqueue(t *Turn) {
	f := t.flow
	if len(f.waiting) == 0 {
		heap.Push(&q.blocked, f)
		f.wake(time.Now())
		f.watchdog = time.AfterFunc(time.Until(f.silentAt()), func() { q.checkSilence(f) })
	}
	f.waiting = append(f.waiting, t)
}

// withdraw takes a turn out of the queue, unless it has begun meanwhile.
func (q *Queue) withdraw(t *Turn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(t.flow.waiting, t)
	if i < 0 {
		return
	}
	q.reconsider(t.flow)
	t.flow.waiting = slices.Delete(t.flow.waiting, i, i+1)
	t.queue = nil
	t.Bytes = 1
	q.admitWaiting(time.Now())
}

// reconsider makes admitWaiting look at a flow, which may be nil.
func (q *Queue) reconsider(f *flow) {
	if f != nil && len(f.waiting) > 0 {
		f.awaitedLeadBytes = 0
		heap.Fix(&q.blocked, f.blockedIndex)
	}
}

func (q *Queue) reconsiderAll() {
	for _, f := range q.blocked {
		f.awaitedLeadBytes = 0
	}
}

// admitWaiting begins the turns that have come. One that advances the lead may let those of other flows follow.
func (q *Queue) admitWaiting(now time.Time) {
	// The loop ends because a flow that begin refuses awaits more than the current lead.
	for len(q.blocked) > 0 && q.blocked[0].awaitedLeadBytes <= q.leadBytes {
		f := q.blocked[0]
		for len(f.waiting) > 0 && q.begin(now, f.waiting[0]) {
			close(f.waiting[0].granted)
			f.waiting[0] = nil
			f.waiting = f.waiting[1:]
		}
		if len(f.waiting) > 0 {
			heap.Fix(&q.blocked, 0)
			continue
		}
		f.watchdog.Stop()
		heap.Pop(&q.blocked)
	}
}
