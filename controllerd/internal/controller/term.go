package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery.example/chancery.git/controllerd/internal/feed"
	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/controllerd/internal/rules"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

const (
	// appendTimeout bounds one append; after it the outcome is unknown and the log is claimed again.
	appendTimeout = 5 * time.Second
	// batchBytes limits the queued bytes taken by one append; a single request may exceed it.
	batchBytes = 128 << 10
	// maxBatchBytes is the size at which a request is split into several batches.
	maxBatchBytes = 512 << 10
	// maxRecordBytes keeps an append within etcd's limit of 1.5 MiB. A failed append would cost the controller its term.
	maxRecordBytes = 1280 << 10
	// maxQueuedBytes is the backlog at which the loop stops accepting requests until an append completes.
	maxQueuedBytes = 16 << 20
	// tick is the longest the loop sleeps.
	tick = time.Second
	// resolveTimeout bounds the wait to resolve an append whose outcome is unknown.
	resolveTimeout = 10 * time.Second
)

// piece is records that wait to be appended. A decision normally makes one piece, and several if it has more than maxBatchBytes. One append
// writes one batch, which consists of whole pieces.
type piece struct {
	// frames are the records in encoded form.
	frames  [][]byte
	records []metarecord.Record
	bytes   int
	// beginsBatch and endsBatch forbid a batch to have other pieces before or after this one. The pieces of a metadata transaction have both
	// set.
	beginsBatch, endsBatch bool
	// parked are the answers that wait for this piece and for all before it.
	parked []parkedAnswer
}

// parkedAnswer is an answer that waits until it is durable.
type parkedAnswer struct {
	op      *operation
	answer  Answer
	err     error
	leaders []int32
}

// activeTerm is the state held for the duration of one claim. It belongs to the loop.
type activeTerm struct {
	c     *Controller
	term  metalog.Term
	began time.Time
	// working builds the manager's image, which has the durable records and also those that wait to be appended.
	working *metadata.Loader
	// queue holds the pieces that wait for the next append, and queuedBytes is their size.
	queue       []*piece
	queuedBytes int
	// inFlight holds the pieces of the running append; batch is what it writes.
	inFlight []*piece
	batch    metalog.Batch
	results  chan error
	// next is the base offset of the next append. failure is the error of the append that has ended the term, if one has.
	next    int64
	failure error

	snapshotting   bool
	snapshotDone   chan error
	lastSnapshot   time.Time
	nextBalance    time.Time
	nextPathCheck  time.Time
	nextUnclean    time.Time
	nextTokenSweep time.Time
	nextSweep      time.Time
}

// runTerm claims the log and is the active controller until that fails or the context is done.
func (c *Controller) runTerm(ctx context.Context) error {
	t, err := c.claim(ctx)
	if err != nil {
		return err
	}
	t.run(nil, func(m *rules.Manager) (rules.Decision, error) { return m.BeginTerm(t.term.Epoch()), nil })
	if c.manager.Image().FeatureLevel(feature.MetadataVersion) == 0 {
		if c.MayBootstrap != nil && !c.MayBootstrap(ctx) {
			<-ctx.Done()
			return ctx.Err()
		}
		t.run(nil, func(m *rules.Manager) (rules.Decision, error) { return m.Bootstrap(), nil })
		// Storage nodes restored from a backup need sessions, or one that never returns would never be fenced.
		c.manager.Reset(c.manager.Image(), t.working.NextOffset(), time.Now())
	}
	t.run(nil, func(m *rules.Manager) (rules.Decision, error) { return m.Convert(), nil })
	// DecideSettings recognises a rollback to an older release by the lack of declared files, so it must run before any process can
	// declare its file to this controller.
	t.run(nil, func(m *rules.Manager) (rules.Decision, error) { return m.DecideSettings(), nil })
	t.startAppend()
	c.Logger.Info("this controller is active", "epoch", t.term.Epoch(), "offset", c.manager.Image().Offset())
	c.Metrics.Terms.Add(1)
	c.term.Store(t)
	err = t.loop(ctx)
	c.term.Store(nil)
	t.resign()
	return err
}

// claim makes this controller the only writer, and brings the manager to the end of the log.
func (c *Controller) claim(ctx context.Context) (*activeTerm, error) {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	term, err := c.Log.Claim(ctx, c.Address)
	if err != nil {
		return nil, err
	}
	state, err := c.Feed.Await(ctx, func(s feed.State) bool { return s.Loaded && s.Next >= term.EndOffset() })
	if err != nil {
		return nil, fmt.Errorf("catch up with the metadata log: %w", err)
	}
	if state.InTransaction {
		// The controller that began the transaction can no longer finish it.
		reason := "Controller failover"
		b := metalog.Batch{BaseOffset: state.Next, Epoch: term.Epoch(), TimestampMs: c.Clock.Now().UnixMilli(),
			Records: metarecord.EncodeAll([]metarecord.Record{&metarecord.AbortTransactionRecord{Reason: &reason}})}
		if err := term.Append(ctx, b); err != nil {
			return nil, err
		}
		state, err = c.Feed.Await(ctx, func(s feed.State) bool { return s.Next >= b.EndOffset() })
		if err != nil {
			return nil, err
		}
	}
	now := time.Now()
	t := &activeTerm{
		c: c, term: term, began: now, working: metadata.NewLoader(state.Image), next: state.Next,
		results: make(chan error, 1), snapshotDone: make(chan error, 1), lastSnapshot: now,
		nextBalance: now.Add(c.BalanceInterval), nextUnclean: now.Add(c.UncleanInterval),
	}
	c.manager.Reset(state.Image, state.Next, now)
	return t, nil
}

// loop is the event loop: it decides requests, takes the results of appends and snapshots, and does the periodic work. It returns why the
// term has ended.
func (t *activeTerm) loop(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		requests := t.c.requests
		if t.queuedBytes > maxQueuedBytes {
			requests = nil
		}
		select {
		case op := <-requests:
			t.run(op, op.decide)
			t.drain()
		case err := <-t.results:
			if err := t.appended(err); err != nil {
				return err
			}
		case err := <-t.snapshotDone:
			t.snapshotted(err)
		case <-timer.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		// Another controller may have claimed the log. The next append would fail, but a controller that gets only heartbeats appends
		// nothing, so the claim is checked here too.
		if t.c.Feed.State().Holder.Epoch > t.term.Epoch() {
			return metalog.ErrFenced
		}
		timer.Reset(t.periodic(time.Now()))
		t.startAppend()
	}
}

// drain processes the queued requests, so that they share one append.
func (t *activeTerm) drain() {
	for range queueDepth {
		select {
		case op := <-t.c.requests:
			t.run(op, op.decide)
			if t.queuedBytes > maxQueuedBytes {
				return
			}
		default:
			return
		}
	}
}

// run executes one decision. op is nil for internal work.
func (t *activeTerm) run(op *operation, decide func(*rules.Manager) (rules.Decision, error)) {
	begin := time.Now()
	if op != nil {
		t.c.Metrics.QueueTime.Observe(begin.Sub(op.asked))
		t.c.Metrics.Operations.Add(1)
		op.watch.Lap("queue")
	}
	defer func() { t.c.Metrics.ProcessingTime.Observe(time.Since(begin)) }()
	d, err := t.decide(decide)
	if err == nil {
		err = t.accept(&d)
	}
	if err != nil {
		d = rules.Decision{}
	}
	if op == nil {
		if err != nil {
			t.c.Logger.Error("a decision failed", "error", err)
		}
		return
	}
	op.watch.Lap("decide")
	answer := parkedAnswer{op: op, err: err, leaders: d.Leaders, answer: Answer{Reply: d.Reply, Offset: t.working.NextOffset() - 1}}
	t.park(answer)
}

// decide runs a decision and recovers from its panics: no request may end the leadership.
func (t *activeTerm) decide(decide func(*rules.Manager) (rules.Decision, error)) (d rules.Decision, err error) {
	defer func() {
		if fault := recover(); fault != nil {
			t.c.Metrics.FailedOperations.Add(1)
			t.c.Logger.Error("a decision panicked", "fault", fault)
			err = errcode.UnknownServerError.Wrap(fmt.Errorf("decision panicked: %v", fault))
		}
	}()
	now := t.c.Clock.Now()
	t.c.manager.At(now)
	t.c.manager.Sessions().CheckSilence(now)
	return decide(t.c.manager)
}

// accept applies the records of a decision to the working image and queues them.
func (t *activeTerm) accept(d *rules.Decision) error {
	if len(d.Records) == 0 {
		return nil
	}
	frames := metarecord.EncodeAll(d.Records)
	for _, frame := range frames {
		if len(frame) > maxRecordBytes {
			return errcode.PolicyViolation.Errorf("The change needs a metadata record of %d bytes, expected at most %d.", len(frame), maxRecordBytes)
		}
	}
	// Records that need several batches and must take effect together are wrapped in a metadata transaction (KIP-868).
	transaction := sizeOf(frames) > maxBatchBytes && d.Atomic
	if transaction {
		name := "Large operation"
		d.Records = append(append([]metarecord.Record{&metarecord.BeginTransactionRecord{Name: &name}}, d.Records...),
			&metarecord.EndTransactionRecord{})
		frames = metarecord.EncodeAll(d.Records)
	}
	base := t.working.NextOffset()
	if err := t.working.Add(base, t.term.Epoch(), d.Records); err != nil {
		// The image is unchanged; only the loader must be replaced.
		t.working = metadata.NewLoader(t.c.manager.Image())
		return errcode.UnknownServerError.Wrap(err)
	}
	t.c.Metrics.countElections(t.c.manager.Image(), d.Records)
	t.c.manager.Apply(t.working.Take(), t.working.NextOffset())
	// Cut the records into pieces of at most maxBatchBytes. A larger record gets a piece of its own.
	for start := 0; start < len(frames); {
		end := start
		bytes := 0
		for end < len(frames) && (end == start || bytes+len(frames[end]) <= maxBatchBytes) {
			bytes += len(frames[end])
			end++
		}
		t.queue = append(t.queue, &piece{frames: frames[start:end], records: d.Records[start:end], bytes: bytes,
			beginsBatch: transaction, endsBatch: transaction})
		t.queuedBytes += bytes
		start = end
	}
	return nil
}

func sizeOf(frames [][]byte) int {
	size := 0
	for _, f := range frames {
		size += len(f)
	}
	return size
}

// park holds an answer until all earlier records are durable.
func (t *activeTerm) park(a parkedAnswer) {
	switch {
	case len(t.queue) > 0:
		last := t.queue[len(t.queue)-1]
		last.parked = append(last.parked, a)
	case len(t.inFlight) > 0:
		last := t.inFlight[len(t.inFlight)-1]
		last.parked = append(last.parked, a)
	default:
		t.c.deliver(a)
	}
}

// startAppend appends what has queued, if nothing is in flight.
func (t *activeTerm) startAppend() {
	if len(t.inFlight) > 0 || len(t.queue) == 0 {
		return
	}
	n := 0
	bytes := 0
	frames := 0
	for n < len(t.queue) {
		p := t.queue[n]
		if n > 0 && (bytes+p.bytes > batchBytes || p.beginsBatch || t.queue[n-1].endsBatch) {
			break
		}
		bytes += p.bytes
		frames += len(p.frames)
		n++
	}
	t.inFlight = t.queue[:n:n]
	t.queue = t.queue[n:]
	t.queuedBytes -= bytes
	b := metalog.Batch{BaseOffset: t.next, Epoch: t.term.Epoch(), TimestampMs: t.c.Clock.Now().UnixMilli(), Records: make([][]byte, 0, frames)}
	records := make([]metarecord.Record, 0, frames)
	for _, p := range t.inFlight {
		b.Records = append(b.Records, p.frames...)
		records = append(records, p.records...)
	}
	t.batch = b
	t.c.spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, appendTimeout)
		defer cancel()
		err := t.term.Append(ctx, b)
		if err == nil {
			err = t.c.Feed.Offer(&b, records)
		}
		t.results <- err
	})
}

// appended takes the result of the append in flight: on success the answers go out.
func (t *activeTerm) appended(err error) error {
	if err != nil {
		t.failure = err
		return err
	}
	t.next = t.batch.EndOffset()
	for _, p := range t.inFlight {
		for _, a := range p.parked {
			t.c.deliver(a)
		}
	}
	t.inFlight = nil
	t.batch = metalog.Batch{}
	t.maybeSnapshot()
	return nil
}

// resign finishes a term. Queued requests are refused; those in flight are answered once the outcome of their append is known.
func (t *activeTerm) resign() {
	for _, p := range t.queue {
		t.c.refuse(p.parked)
	}
	if len(t.inFlight) == 0 {
		return
	}
	t.c.spawn(func(ctx context.Context) {
		cause := t.failure
		if cause == nil {
			cause = <-t.results // The append is still in flight.
		}
		t.c.resolve(ctx, t.term.Epoch(), t.batch.BaseOffset, t.inFlight, cause)
	})
}

// resolve answers the requests of an append whose outcome the loop did not learn. cause is the append's own result.
//
// If that result leaves the outcome unknown, the log decides. A batch that is in the log before the next claim is durable, and a batch that
// is not there by then never will be, because the claim fences it.
func (c *Controller) resolve(ctx context.Context, epoch int32, base int64, inFlight []*piece, cause error) {
	var parked []parkedAnswer
	for _, p := range inFlight {
		parked = append(parked, p.parked...)
	}
	if cause == nil {
		for _, a := range parked {
			c.deliver(a)
		}
		return
	}
	if errors.Is(cause, metalog.ErrFenced) || errors.Is(cause, metalog.ErrNoSpace) {
		c.refuse(parked)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	state, err := c.Feed.Await(ctx, func(s feed.State) bool { return s.Holder.Epoch > epoch || s.Next > base })
	at, known := c.Feed.EpochAt(base)
	switch {
	case err == nil && known && at == epoch: // The batch at base is ours.
		for _, a := range parked {
			c.deliver(a)
		}
	case err == nil && (known || state.Next <= base): // A later term has written at base, or has claimed a log that ends there.
		c.refuse(parked)
	default:
		for _, a := range parked {
			a.op.finish(Answer{}, errcode.RequestTimedOut.Wrap(cause))
		}
	}
}

// refuse rejects requests that definitely did not take effect, so they can be retried on another controller.
func (c *Controller) refuse(parked []parkedAnswer) {
	for _, a := range parked {
		a.op.finish(Answer{}, c.notActive())
	}
}
