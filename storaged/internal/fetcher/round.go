package fetcher

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// round dispatches one fetch response to its partitions.
type round struct {
	worker *worker
	writes *writes
	// again are the partitions whose next position the leader waits for, except those that write first. lost are those whose position is
	// outside the leader's log, and tiered those whose next records the leader has only in the remote tier.
	again, lost, tiered []*part
	// parked are the results with references to the relay, whose records must be fetched from there before they can be written.
	parked []parked
}

// fetch sends a fetch to the leader and dispatches the response.
func (w *worker) fetch(ctx context.Context, req *storage.FetchRequest) {
	began := time.Now()
	res, err := w.ask(ctx, req)
	if err != nil {
		if w.session.Epoch == 0 {
			// The leader may get this request after the next one, and would then replace that session with an outdated one.
			w.session.ID = newSessionID()
		}
		w.session.Epoch = 0
		w.failed(ctx, err)
		return
	}
	w.failures = 0
	w.lastFailure.Store(nil)
	w.session.Epoch++
	defer res.Release()
	if due := w.measure(res, began); due {
		defer w.set.handOver(w)
	}
	r := round{worker: w, writes: newWrites()}
	parts := w.match(res)
	w.behind = isBacklog(res)
	w.catchingUp = isCatchingUp(res, parts)
	backlogged := w.backlogsIn(res, parts)
	defer w.set.regroupTenants(w.workerID, backlogged, began)
	for i, p := range parts {
		if p != nil {
			r.hand(p, &res.Partitions[i])
		}
	}
	if len(r.parked) > 0 {
		w.set.done.Go(func() { w.resolve(r.parked) })
	}
	r.writes.wait()
	w.mu.Lock()
	if w.behind {
		w.backlogAt = began
	}
	for _, p := range r.again {
		w.queue(p)
	}
	w.mu.Unlock()
	if len(r.lost) == 0 && len(r.tiered) == 0 {
		return
	}
	// Interrupting the fetch must not cancel the work below, but closing the set must.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.config.Timeout)
	defer cancel()
	defer context.AfterFunc(w.set.ctx, cancel)()
	if len(r.lost) > 0 {
		w.rejoin(ctx, r.lost)
	}
	if len(r.tiered) > 0 {
		w.startLocally(ctx, r.tiered)
	}
}

// match maps a response's entries to partitions. An entry maps to nil if the leader does not have that partition's current
// position.
func (w *worker) match(res *storage.FetchResult) []*part {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make([]*part, len(res.Partitions))
	for i := range res.Partitions {
		r := &res.Partitions[i]
		if p := w.parts[kafka.TopicIDPartition{TopicID: r.TopicID, Partition: r.Partition}]; p != nil && p.sent {
			out[i] = p
		}
	}
	return out
}

// hand delivers a partition's fetch result.
func (r *round) hand(p *part, res *storage.FetchPartitionResult) {
	if p.replica.IsSuspended() && p.writing.Load() > 0 {
		return // Its mailbox would only grow. It sends its position again when it returns.
	}
	if res.Error == errcode.None && len(res.Relayed) > 0 {
		r.park(p, res)
		return
	}
	updates := res.Error == errcode.None && p.replica.HasUpdates(res)
	if !updates && res.ExpectsPosition(&p.position) {
		r.again = append(r.again, p)
	}
	switch res.Error {
	case errcode.None:
		if _, throttled := p.replica.Throttled(); throttled {
			r.worker.config.Quota.Record(time.Now(), res.Records.Len())
		}
		if c := r.worker.config.copyOf(p.replica.Key()); c != nil {
			c.Copied(time.Now(), res.Records.Len())
		}
		p.leaderHigh.Store(res.HighWatermark)
		if !updates {
			r.worker.settled(p, errcode.None)
			return
		}
		r.write(p, res)
	case errcode.OffsetOutOfRange:
		r.lost = append(r.lost, p)
	case errcode.OffsetMovedToTieredStorage:
		r.tiered = append(r.tiered, p)
	default:
		r.worker.delay(p, res.Error)
	}
}

// failed backs off after a whole fetch has failed.
func (w *worker) failed(ctx context.Context, err error) {
	if ctx.Err() != nil || errcode.Of(err) == errcode.FetchSessionIdNotFound {
		return
	}
	w.failures++
	w.lastFailure.Store(new(err.Error()))
	w.config.Metrics.ReplicaFetchErrors.Add(1)
	if w.failures == 1 {
		w.mu.Lock()
		n := len(w.parts)
		w.mu.Unlock()
		w.config.Logger.Warn("cannot fetch from the leader", "leader", w.leader, "partitions", n, "error", err)
	}
	_ = lifecycle.Sleep(ctx, retryPause(w.failures, w.config.Backoff)) // The worker checks the context.
}

func (w *worker) ask(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	c := w.config
	node, err := c.Nodes(w.leader)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.MaxWait+c.Timeout)
	defer cancel()
	return node.Fetch(ctx, req)
}

// delay keeps a partition out of the next fetches.
func (w *worker) delay(p *part, code errcode.Code) {
	w.mu.Lock()
	p.failures++
	p.lastFailure = code
	p.notBefore = time.Now().Add(retryPause(p.failures, w.config.Backoff))
	failures := p.failures
	w.mu.Unlock()
	w.config.Metrics.ReplicaFetchErrors.Add(1)
	// The usual reason is that one of the two nodes has learned of a new leader first, which resolves itself.
	log := w.config.Logger.Debug
	if failures > 5 && failures&(failures-1) == 0 { // At each power of two, so that a lasting fault does not flood the log.
		log = w.config.Logger.Warn
	}
	log("cannot replicate a partition", "partition", p.replica.String(), "leader", w.leader, "epoch", p.leaderEpoch, "error", code.Name())
}

// settled records the outcome of applying the leader's response.
func (w *worker) settled(p *part, code errcode.Code) {
	if code != errcode.None {
		w.delay(p, code)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	p.failures = 0
	p.notBefore = time.Time{}
}

func retryPause(failures int, longest time.Duration) time.Duration {
	policy := backoff.Policy{Base: minBackoff, Max: min(max(longest, minBackoff), maxBackoff)}
	return backoff.Jitter(policy.Delay(failures))
}
