package fetcher

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/flows"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// minBackoff is the pause after a first failure; it doubles with each further one, up to the configured limit or maxBackoff.
const minBackoff, maxBackoff = 20 * time.Millisecond, 20 * time.Second

// overdueTime is how long after its maximum wait a fetch counts as stuck.
const overdueTime = 2 * time.Second

// worker fetches for a group of replicas from one leader, one request at a time. It has a goroutine while it has replicas.
type worker struct {
	set    *Set
	config *Config
	workerID
	sessions *flows.Sessions
	expected flows.Estimate

	// mu guards the partitions. Only non-blocking replica methods may be called while it is held.
	mu    sync.Mutex
	parts map[kafka.TopicIDPartition]*part
	// due lists the partitions to send in the next fetch, or once their back-off expires; forgotten lists those to remove from
	// the session.
	due       []*part
	forgotten []kafka.TopicIDPartition
	running   bool
	// interrupt cancels the in-flight fetch's wait or the current pause; nil when there is neither.
	interrupt context.CancelFunc
	// askedAt is when that fetch or pause began.
	askedAt time.Time
	// backlogAt is when a response last was a backlog.
	backlogAt time.Time

	// session is the fetch session with the leader; epoch 0 restarts it. failures counts consecutive fetches that failed
	// entirely. Both are owned by run.
	session  storage.FetchSession
	failures int
	// behind means that the last response was a backlog. Such fetches use other connections than the rest. It is owned by run.
	behind bool
	// catchingUp means that the last response was for a replica that is not in sync. It is owned by run.
	catchingUp bool
	// lastFailure is set while whole fetches fail.
	lastFailure atomic.Pointer[string]
	parking     parking
}

// part is a replica that the worker fetches for.
type part struct {
	replica     *replica.Replica
	leaderEpoch int32
	// position is the last position sent to the leader, in the current session if sent is set. It is owned by run.
	position storage.FetchPartition
	// leaderHigh is the leader's high watermark as of the last response for this partition.
	leaderHigh atomic.Int64
	// writing counts the responses that the replica has not applied yet.
	writing atomic.Int32
	// skipping is set while a new replica finds out how much of the log the remote tier has.
	skipping atomic.Bool
	// decidedAt is the log end offset after the last such decision. It is written while skipping is set, and read while it is not.
	decidedAt int64

	// The worker's mutex guards the fields below. queued is set while the partition is in the due list.
	sent, queued, removed bool
	// notBefore is when to retry after failures; zero means immediately.
	notBefore   time.Time
	failures    int
	lastFailure errcode.Code
}

func newWorker(s *Set, id workerID, sessions *flows.Sessions) *worker {
	return &worker{
		set: s, config: &s.config, workerID: id, sessions: sessions, parts: map[kafka.TopicIDPartition]*part{},
		session: storage.FetchSession{ID: newSessionID()},
	}
}

func newSessionID() uint64 { return rand.Uint64() | 1 }

// add starts fetching for a replica. It interrupts the in-flight fetch; otherwise the new replica would wait until the others
// have updates.
func (w *worker) add(r *replica.Replica, epoch int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := &part{replica: r, leaderEpoch: epoch, decidedAt: undecided}
	p.leaderHigh.Store(math.MaxInt64) // the lag is not known yet
	w.parts[r.Key()] = p
	w.queue(p)
	if w.running {
		w.wake()
		return
	}
	w.running = true
	w.set.done.Go(w.run)
}

func (w *worker) remove(k kafka.TopicIDPartition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.parts[k]
	delete(w.parts, k)
	p.removed = true
	if p.sent {
		w.forgotten = append(w.forgotten, k)
	}
	// A fetch that is overdue may be waiting for the leader's disk, on behalf of this partition.
	if len(w.parts) == 0 || time.Since(w.askedAt) > w.config.MaxWait+overdueTime {
		w.wake()
	}
}

// queue adds a partition to the due list. The caller holds mu.
func (w *worker) queue(p *part) {
	if !p.queued && !p.removed {
		p.queued = true
		w.due = append(w.due, p)
	}
}

func (w *worker) wake() {
	if w.interrupt != nil {
		w.interrupt()
	}
}

// run fetches until no replicas remain or the set is closed.
func (w *worker) run() {
	// The holder of the set's mutex may be adding further replicas. A fetch that left without them would cost them a round trip.
	w.set.mu.Lock()
	w.set.mu.Unlock() //nolint:staticcheck // Only the wait is needed.
	for {
		ctx, cancel := context.WithCancel(w.set.ctx)
		req, wait, ok := w.build(cancel)
		switch {
		case !ok:
			cancel()
			return
		case req == nil:
			_ = lifecycle.Sleep(ctx, wait) // The loop checks the context.
		default:
			w.fetch(ctx, req)
		}
		cancel()
	}
}

// build returns the next request or, if there is none, how long to wait before trying again. ok is false when no replicas
// remain.
func (w *worker) build(interrupt context.CancelFunc) (req *storage.FetchRequest, wait time.Duration, ok bool) {
	parked := w.parking.bytes.Load() > 0
	told, forgotten, wait, watched, ok := w.take(interrupt)
	if parked {
		wait = min(wait, parkedWait)
	}
	if !ok || !watched {
		return nil, wait, ok
	}
	c := w.config
	session := w.session
	session.Forgotten = forgotten
	req = &storage.FetchRequest{
		ReplicaID: c.Self, ReplicaEpoch: c.Epoch(),
		MaxWaitMs: int32(min(c.MaxWait, wait).Milliseconds()), MinBytes: int32(c.MinBytes), MaxBytes: int32(w.responseMaxBytes()),
		MetadataOffset:  c.MetadataOffset(),
		Session:         &session,
		AtEnd:           !w.behind && !w.adding,
		ExpectedBytes:   w.expected.Bytes(),
		TakesReferences: w.takesReferences(),
		Partitions:      make([]storage.FetchPartition, len(told)),
	}
	for i, p := range told {
		p.position = p.replica.Position(p.leaderEpoch, int32(c.PartitionMaxBytes))
		req.Partitions[i] = p.position
	}
	return req, 0, true
}

// take returns the partitions to send to the leader now, and those to remove from the session. wait is the time until more are
// due; watched reports whether the leader is watching any partition for this worker.
func (w *worker) take(interrupt context.CancelFunc) (told []*part, forgotten []kafka.TopicIDPartition, wait time.Duration, watched, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.parts) == 0 || w.set.ctx.Err() != nil {
		w.running = false
		w.interrupt = nil
		w.due = nil
		w.forgotten = nil
		w.session.Epoch = 0
		return nil, nil, 0, false, false
	}
	w.interrupt = interrupt
	if w.session.Epoch == 0 {
		w.forgotten = nil
		for _, p := range w.parts {
			p.sent = false
			w.queue(p)
		}
	}
	now := time.Now()
	w.askedAt = now
	wait = max(w.config.MaxWait, w.config.Backoff)
	kept := w.due[:0]
	for _, p := range w.due {
		if p.removed {
			continue
		}
		if p.writing.Load() > 0 && !p.replica.IsSuspended() {
			// Its position is about to change. One that is suspended has to tell the leader so, while its disk hangs.
			wait = min(wait, laggingWritePatience)
			kept = append(kept, p)
			continue
		}
		w.skipIfEmpty(p)
		if d := max(p.notBefore.Sub(now), w.throttled(p, now), w.paced(p, now)); d > 0 {
			wait = min(wait, d+time.Millisecond)
			kept = append(kept, p)
			continue
		}
		p.queued = false
		p.sent = true
		told = append(told, p)
	}
	clear(w.due[len(kept):])
	w.due = kept
	for _, k := range w.forgotten {
		// A partition that has since been re-added is resent instead.
		if w.parts[k] == nil {
			forgotten = append(forgotten, k)
		}
	}
	w.forgotten = nil
	return told, forgotten, wait, len(kept) < len(w.parts), true
}

// throttled returns how long a throttled partition must wait because the follower quota is exhausted. In-sync replicas are
// exempt, since they would otherwise drop out of the ISR.
func (w *worker) throttled(p *part, now time.Time) time.Duration {
	if _, ok := p.replica.Throttled(); !ok || p.replica.View().LogEnd >= p.leaderHigh.Load() {
		return 0
	}
	return w.config.Quota.Wait(now)
}
