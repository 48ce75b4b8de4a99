package statemachine

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/stopwatch"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// The errors of a Log that have no Kafka error code.
var (
	// ErrFenced means that another instance owns the shard.
	ErrFenced = errors.New("another instance owns the shard")
	// ErrOutcomeUnknown means that an append may or may not be in the log, or that the log is not where the shard thinks.
	ErrOutcomeUnknown = errors.New("the outcome of an append is unknown")
	// ErrNotDecided marks failures of commands that were not executed at all, and may be sent again.
	ErrNotDecided = errors.New("the command was not executed")

	errStopped = errors.New("stopped")
	errPruned  = errors.New("the previous owner's pruning has overtaken the load")
)

// Log is the log of one shard. *Partition is the one on storage nodes.
type Log interface {
	// Load replays all records, which are durable, and returns the log end offset. It ensures that no earlier owner can append
	// afterwards. It retries until ctx is done, each fails, or the shard is fenced.
	Load(ctx context.Context, each func(recordbatch.Header, *recordbatch.Record) error) (end int64, err error)
	// Append writes batches, one after the other, if the log ends at end, and calls done once all are durable, or with an
	// *errcode.Error if none is in the log nor will be, or with ErrFenced or ErrOutcomeUnknown. Done may be called from any
	// goroutine.
	Append(ctx context.Context, batches [][]byte, end int64, done func(base int64, err error))
}

// Config is what a shard needs.
type Config[C, R, A any] struct {
	// Name is for logs.
	Name string
	// New creates an empty machine.
	New   func() Machine[C, R, A]
	Codec Codec[R]
	Log   Log
	// Compression is that of the batches; Codecs is needed with one.
	Compression recordbatch.Compression
	Codecs      *recordbatch.Codecs
	// MaxBatchBytes returns the current limit of a batch. One command's records still share a batch, unless it allows a split.
	MaxBatchBytes func() int
	// MaxQueuedBytes bounds what waits for the log; beyond it commands are refused.
	MaxQueuedBytes int
	// AnswerTimeout is how long an answer waits for the log.
	AnswerTimeout time.Duration
	// OnServing is called each time the shard has loaded and serves.
	OnServing func()
	Logger    *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// Stats counts what a shard has done. The fields may be read at any time.
type Stats struct {
	Commands, Records, Batches, Rollbacks, Loads atomic.Int64
	// LoadedRecords and LoadMs are those of the last load.
	LoadedRecords, LoadMs atomic.Int64
}

// state is what a shard does with commands.
type state int8

const (
	loading state = iota
	serving
	// stopping: pending appends are finished, new commands refused.
	stopping
	stopped
)

// Shard runs one machine. It is safe for concurrent use.
type Shard[C, R, A any] struct {
	config Config[C, R, A]
	stats  Stats
	ctx    context.Context // ends the loop; it is not a request's
	cancel context.CancelFunc
	done   chan struct{}
	wake   chan struct{}

	mu      sync.Mutex
	state   state
	started bool
	inbox   []request[C, A]
	spare   []request[C, A]
	// settled is the outcome of the append that was in flight.
	settled *settled
}

type request[C, A any] struct {
	command C
	caller  chan outcome[A]
	watch   *stopwatch.Watch
}

type settled struct {
	base int64
	err  error
}

// maxInbox bounds the commands that wait for the loop.
const maxInbox = 1 << 16

// NewShard creates a shard. It refuses commands with CoordinatorLoadInProgress until Start has been called and the log is loaded.
func NewShard[C, R, A any](c Config[C, R, A]) *Shard[C, R, A] {
	s := &Shard[C, R, A]{config: c, done: make(chan struct{}), wake: make(chan struct{}, 1)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Start begins to load the shard and returns at once. After Stop it does nothing.
func (s *Shard[C, R, A]) Start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == stopped {
		return
	}
	s.started = true
	go s.run(s.ctx)
}

// Stop finishes pending appends until ctx is done, and stops the shard. Callers that are still waiting get NotCoordinator.
func (s *Shard[C, R, A]) Stop(ctx context.Context) {
	s.mu.Lock()
	switch {
	case !s.started && s.state != stopped:
		s.state = stopped
		close(s.done)
	case s.state == loading:
		s.cancel()
	case s.state == serving:
		s.state = stopping
	}
	s.mu.Unlock()
	s.wakeUp()
	select {
	case <-s.done:
	case <-ctx.Done():
		s.cancel()
		<-s.done
	}
	s.cancel()
}

// Done is closed when the shard has been stopped or fenced.
func (s *Shard[C, R, A]) Done() <-chan struct{} { return s.done }

// Stats are the shard's counters.
func (s *Shard[C, R, A]) Stats() *Stats { return &s.stats }

// Serving reports whether the shard executes commands.
func (s *Shard[C, R, A]) Serving() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state == serving
}

// Do executes a command and waits for its reply. It fails with CoordinatorLoadInProgress while the shard loads, and with
// NotCoordinator when it stops; the error wraps ErrNotDecided if the command was not executed.
func (s *Shard[C, R, A]) Do(ctx context.Context, command C) (A, error) {
	watch := stopwatch.From(ctx)
	watch.Lap("prepare")
	defer watch.Lap("commit")
	var none A
	caller := make(chan outcome[A], 1)
	if err := s.submit(request[C, A]{command: command, caller: caller, watch: watch}); err != nil {
		return none, err
	}
	return Call[A]{caller}.Wait(ctx)
}

// DoEach executes commands in order, with no others in between, and returns a reply or an error for each, as Do does.
func (s *Shard[C, R, A]) DoEach(ctx context.Context, commands []C) (replies []A, errs []error) {
	watch := stopwatch.From(ctx)
	watch.Lap("prepare")
	defer watch.Lap("commit")
	calls := s.Begin(commands, watch)
	replies = make([]A, len(commands))
	errs = make([]error, len(commands))
	for i, call := range calls {
		replies[i], errs[i] = call.Wait(ctx)
	}
	return replies, errs
}

// Call is a command that has been submitted.
type Call[A any] struct{ outcome chan outcome[A] }

// Wait returns what Do would. It may be called once.
func (c Call[A]) Wait(ctx context.Context) (reply A, err error) {
	select {
	case o := <-c.outcome:
		return o.reply, o.err
	case <-ctx.Done():
		return reply, ctx.Err()
	}
}

// Begin submits commands as DoEach does, but does not wait for the replies, so that one goroutine can keep several shards busy. The watch
// may be nil.
func (s *Shard[C, R, A]) Begin(commands []C, watch *stopwatch.Watch) []Call[A] {
	calls := make([]Call[A], len(commands))
	requests := make([]request[C, A], len(commands))
	for i, c := range commands {
		calls[i].outcome = make(chan outcome[A], 1)
		requests[i] = request[C, A]{command: c, caller: calls[i].outcome}
	}
	if len(requests) > 0 {
		requests[0].watch = watch
	}
	if err := s.submit(requests...); err != nil {
		s.refuse(requests, err)
	}
	return calls
}

// Tell submits a command without waiting for its reply. It reports whether the shard is serving.
func (s *Shard[C, R, A]) Tell(command C) bool {
	return s.submit(request[C, A]{command: command}) == nil
}

func (s *Shard[C, R, A]) submit(r ...request[C, A]) error {
	s.mu.Lock()
	err := s.refusal()
	if err == nil {
		s.inbox = append(s.inbox, r...)
	}
	s.mu.Unlock()
	if err == nil {
		s.wakeUp()
	}
	return err
}

// refusal is why a command cannot be taken now.
func (s *Shard[C, R, A]) refusal() error {
	switch {
	case s.state == loading:
		return errcode.CoordinatorLoadInProgress.Wrap(ErrNotDecided)
	case s.state != serving:
		return errcode.NotCoordinator.Wrap(ErrNotDecided)
	case len(s.inbox) >= maxInbox:
		return errcode.CoordinatorNotAvailable.Wrap(ErrNotDecided)
	}
	return nil
}

func (s *Shard[C, R, A]) wakeUp() { lifecycle.Wake(s.wake) }

// enter changes the state, and refuses queued commands unless the new state is serving. It returns false if the shard is being
// stopped.
func (s *Shard[C, R, A]) enter(st state) bool {
	s.mu.Lock()
	if s.state == stopping && st != stopped {
		s.mu.Unlock()
		return false
	}
	s.state = st
	s.settled = nil
	var refused []request[C, A]
	err := s.refusal()
	if err != nil {
		refused = s.inbox
		s.inbox = nil
	}
	s.mu.Unlock()
	s.refuse(refused, err)
	return true
}

func (s *Shard[C, R, A]) refuse(requests []request[C, A], err error) {
	for _, r := range requests {
		if r.caller != nil {
			r.caller <- outcome[A]{err: err}
		}
	}
}

// run alternates between loading and serving until the shard stops.
func (s *Shard[C, R, A]) run(ctx context.Context) {
	defer close(s.done)
	defer s.enter(stopped)
	for {
		c, err := s.load(ctx)
		if errors.Is(err, errPruned) {
			continue
		}
		if err != nil {
			s.end(err)
			return
		}
		s.enter(serving)
		if s.config.OnServing != nil {
			s.config.OnServing()
		}
		err = s.serve(ctx, c)
		if !errors.Is(err, ErrOutcomeUnknown) || !s.enter(loading) {
			c.abandon(errcode.NotCoordinator)
			s.end(err)
			return
		}
		c.abandon(errcode.CoordinatorNotAvailable)
		s.config.Logger.Warn("reloading the shard", slog.String("shard", s.config.Name), slog.Any("error", err))
	}
}

// end logs why the shard stops.
func (s *Shard[C, R, A]) end(err error) {
	if errors.Is(err, context.Canceled) || errors.Is(err, errStopped) {
		s.config.Logger.Info("shard stopped", slog.String("shard", s.config.Name))
		return
	}
	s.config.Logger.Warn("giving up the shard", slog.String("shard", s.config.Name), slog.Any("error", err))
}

// load replays the log into a new machine.
func (s *Shard[C, R, A]) load(ctx context.Context) (*core[C, R, A], error) {
	began := s.config.Clock.Now()
	c := &core[C, R, A]{
		machine:       s.config.New(),
		codec:         s.config.Codec,
		batchOptions:  recordbatch.NewOptions(),
		codecs:        s.config.Codecs,
		maxBatchBytes: s.config.MaxBatchBytes,
		answerTimeout: s.config.AnswerTimeout,
		waiters:       map[Ticket]chan outcome[A]{},
		stats:         &s.stats,
	}
	c.batchOptions.Codec = s.config.Compression
	c.framer, _ = s.config.Codec.(Framer[R])
	records := int64(0)
	end, err := s.config.Log.Load(ctx, func(h recordbatch.Header, record *recordbatch.Record) error {
		r, ok, err := s.config.Codec.Decode(h, record)
		if err != nil || !ok {
			return err
		}
		records++
		c.machine.Apply(r)
		c.machine.Commit(began, record.Offset, r, &c.effects)
		return nil
	})
	if err != nil {
		return nil, err
	}
	c.effects.Reset()
	c.end = end
	now := s.config.Clock.Now()
	c.machine.Loaded(now, &c.effects)
	c.carryOut(now)
	s.stats.Loads.Add(1)
	s.stats.LoadedRecords.Store(records)
	s.stats.LoadMs.Store(now.Sub(began).Milliseconds())
	s.config.Logger.Info("shard loaded", slog.String("shard", s.config.Name), slog.Int64("records", records),
		slog.Int64("end", end), slog.Duration("took", now.Sub(began)))
	return c, nil
}

// serve executes commands until the shard stops.
func (s *Shard[C, R, A]) serve(ctx context.Context, c *core[C, R, A]) error {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		result, leaving := s.takeResult()
		now := s.config.Clock.Now()
		if result != nil {
			if err := s.settle(now, c, result); err != nil {
				return err
			}
		}
		if leaving {
			s.refuse(s.take(), errcode.NotCoordinator.Wrap(ErrNotDecided))
		} else if c.mayDecide() {
			s.decide(now, c, s.take())
		}
		heldBack := !c.mayDecide()
		c.tick(now)
		if run, end, ok := c.flush(now); ok {
			s.config.Log.Append(ctx, run, end, s.onAppended)
		}
		if leaving && c.inFlight == 0 {
			return errStopped
		}
		if heldBack && c.mayDecide() {
			continue // The commands that were held back are still in the inbox, and nothing would wake the loop for them again.
		}
		if due := c.due(); due.IsZero() {
			timer.Stop()
		} else {
			timer.Reset(time.Until(due))
		}
		select {
		case <-s.wake:
		case <-timer.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *Shard[C, R, A]) settle(now time.Time, c *core[C, R, A], result *settled) error {
	switch {
	case result.err == nil:
		c.appended(now, result.base)
	case errors.Is(result.err, ErrFenced), errors.Is(result.err, ErrOutcomeUnknown):
		return result.err
	default:
		s.config.Logger.Warn("append failed", slog.String("shard", s.config.Name), slog.Any("error", result.err))
		c.refused(now, errcode.Of(result.err))
	}
	return nil
}

func (s *Shard[C, R, A]) decide(now time.Time, c *core[C, R, A], requests []request[C, A]) {
	defer s.recycle(requests)
	for i := range requests {
		if !c.mayDecide() {
			s.putBack(requests[i:])
			return
		}
		s.stats.Commands.Add(1)
		r := &requests[i]
		r.watch.Lap("queue")
		if c.queuedBytes > s.config.MaxQueuedBytes {
			s.refuse(requests[i:i+1], errcode.CoordinatorNotAvailable.Wrap(ErrNotDecided))
			continue
		}
		c.decide(now, r.command, r.caller)
	}
}

// onAppended is the callback of Log.Append. It hands the result to the loop.
func (s *Shard[C, R, A]) onAppended(base int64, err error) {
	s.mu.Lock()
	s.settled = &settled{base: base, err: err}
	s.mu.Unlock()
	s.wakeUp()
}

// takeResult returns the result of the append that has ended, if any, and whether the shard is being stopped.
func (s *Shard[C, R, A]) takeResult() (result *settled, leaving bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	result = s.settled
	s.settled = nil
	return result, s.state != serving
}

// take empties the inbox.
func (s *Shard[C, R, A]) take() (requests []request[C, A]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	requests = s.inbox
	s.inbox = s.spare[:0]
	s.spare = nil
	return requests
}

// putBack returns commands to the front of the inbox. They are decided later, or refused by the next change of state: every command
// must get an answer, since some callers wait without a deadline.
func (s *Shard[C, R, A]) putBack(requests []request[C, A]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inbox = slices.Concat(requests, s.inbox)
}

// recycle keeps the memory of a processed inbox for reuse, unless it is large.
func (s *Shard[C, R, A]) recycle(requests []request[C, A]) {
	clear(requests)
	s.mu.Lock()
	defer s.mu.Unlock()
	if cap(requests) <= 1024 {
		s.spare = requests[:0]
	}
}
