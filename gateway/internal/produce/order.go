package produce

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// retryBackoff is the pause between two rounds of retries, during which the requests for other partitions wait too.
var retryBackoff = backoff.Policy{Base: inbound.MinLeaderRetry, Max: 100 * time.Millisecond}

// produceOrder keeps the produce requests of one connection in order.
//
// Normally they run concurrently, since a storage node keeps the order of a partition's appends. That is not enough when a request
// must be retried, or when a partition's leader changes while requests are in flight at the old one: a later batch could overtake
// an earlier one, and the gap in the sequence is fatal for some idempotent producers. New requests then queue. Once nothing is in
// flight, one goroutine sends the queue in arrival order, round after round, until it is empty.
type produceOrder struct {
	// promotionEnd is when the connection's last wait for a promotion ends (promotion.go).
	promotionEnd atomic.Pointer[time.Time]

	mu sync.Mutex
	// running counts the first attempts in flight. All of them went to the leaders that routedBy names.
	running  int
	routedBy metadata.Reader
	// chain is 0 unless one of them has sent a reference to the relay in place of its records. From that one on, they carry this
	// random id. A leader that cannot get those records then refuses the later appends too, so none overtakes the one that is resent.
	chain uint64
	// waiting is the queue of the goroutine, which runs while retrying is set.
	waiting  []*produce
	retrying bool
	// queues means that new requests join the queue.
	queues atomic.Bool
}

// begin reports whether the caller must send a request, routed by img. It queues one that could overtake an earlier one.
func (o *produceOrder) begin(p *produce, img metadata.Reader) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	othersWait := o.retrying || len(o.waiting) > 0
	if othersWait || o.running > 0 && p.leadersDiffer(o.routedBy, img) {
		o.waiting = append(o.waiting, p)
		o.queues.Store(true)
		return false
	}
	if o.running == 0 {
		o.routedBy = img
		o.chain = 0
		p.conn.gaps.forgetPending()
	}
	o.chain = p.joinChain(o.chain)
	o.running++
	return true
}

// leadersDiffer reports whether any partition of the request changed leader, appeared or disappeared between two images.
func (p *produce) leadersDiffer(before, after metadata.Reader) bool {
	if before.Offset() == after.Offset() {
		return false
	}
	for i := range p.parts {
		_, a := p.find(before, &p.parts[i])
		_, b := p.find(after, &p.parts[i])
		if a == b { // Images share the partitions that have not changed.
			continue
		}
		if a == nil || b == nil || a.Leader != b.Leader || a.LeaderEpoch != b.LeaderEpoch {
			return true
		}
	}
	return false
}

// afterFirstAttempt is called when the first attempt of some requests has returned. From the first that may need another, they go to
// the goroutine, which also judges a sequence gap once the results of the earlier requests are known.
func afterFirstAttempt(ps produces) {
	o := &ps[0].conn.order
	finished := 0
	for finished < len(ps) && !ps[finished].shouldRetry() && !ps[finished].hasSequenceGap() {
		finished++
	}
	o.mu.Lock()
	o.waiting = append(o.waiting, ps[finished:]...)
	o.running -= len(ps)
	if o.running == 0 {
		o.routedBy = nil
	}
	// The retries begin only when no first attempt is in flight, because any of those may have to join them, in its place in the order.
	startsRetries := o.running == 0 && len(o.waiting) > 0
	if startsRetries {
		o.retrying = true
	}
	o.mu.Unlock()
	if finished > 0 {
		ps[:finished].finish()
	}
	if startsRetries {
		go o.retry()
	}
}

func (p *produce) hasSequenceGap() bool {
	return slices.ContainsFunc(p.parts, func(part producePart) bool { return sequenceGap(part.result.Error) })
}

func sequenceGap(code errcode.Code) bool {
	return code == errcode.OutOfOrderSequenceNumber || code == errcode.UnknownProducerId
}

// take adds the waiting requests to queue, in arrival order. If the result is empty, the goroutine must exit.
func (o *produceOrder) take(queue []*produce) []*produce {
	o.mu.Lock()
	defer o.mu.Unlock()
	queue = append(queue, o.waiting...)
	o.waiting = nil
	o.retrying = len(queue) > 0
	o.queues.Store(o.retrying)
	slices.SortFunc(queue, func(a, b *produce) int { return cmp.Compare(a.r.Number, b.r.Number) })
	return queue
}

// retry sends the queue in rounds until it is empty. It pauses before a round that repeats an attempt.
func (o *produceOrder) retry() {
	rounds := 0
	queue := o.take(nil)
	for {
		queue = o.take(finishAnswered(queue))
		if len(queue) == 0 {
			return
		}
		if first := queue[0]; first.attempts > 0 {
			rounds++
			first.h.AwaitNewer(first.ctx, first.imageOffset, backoff.Jitter(retryBackoff.Delay(rounds)))
		} else {
			rounds = 0
		}
		if queue[0].r.Conn.Gone() {
			failAbandoned(queue)
		}
		attemptAll(queue)
	}
}

// failAbandoned fails what is pending in the requests of a client that has gone, since it will send them again. A client with
// acks=0 will not.
func failAbandoned(queue []*produce) {
	for _, p := range queue {
		for i := range p.parts {
			if part := &p.parts[i]; part.state == partPending && p.acks != storage.AcksNone {
				p.fail(part, errcode.NotLeaderOrFollower)
				p.conclude(part)
			}
		}
	}
}

// attemptAll sends the requests in order, all routed by one image, and waits for their results.
func attemptAll(queue []*produce) {
	img := queue[0].h.Image()
	queue[0].conn.gaps.forgetPending()
	var wg sync.WaitGroup
	wg.Add(len(queue))
	var chain uint64
	for _, p := range queue {
		chain = p.joinChain(chain)
		p.routePending(img)
		produces{p}.send(func(produces) { wg.Done() })
	}
	wg.Wait()
}

// finishAnswered answers the requests that are done and returns the rest. A batch that was refused for a sequence gap behind a batch
// that did not reach the leader is retried with it: the gap is not the producer's doing.
func finishAnswered(queue []*produce) (left []*produce) {
	missed := make(map[produceKey]bool)
	for _, p := range queue {
		for i := range p.parts {
			part := &p.parts[i]
			if part.state == partPending || leadershipLost(part.result.Error) {
				missed[p.key(part)] = true
			} else if sequenceGap(part.result.Error) && missed[p.key(part)] {
				p.retryLater(part, errcode.NotLeaderOrFollower)
			}
		}
		if p.attempts == 0 || p.shouldRetry() {
			left = append(left, p)
		} else {
			produces{p}.finish()
		}
	}
	return left
}
