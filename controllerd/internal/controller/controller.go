// Package controller runs a controller: it follows the metadata log and, while active, processes requests one at a time,
// appends the resulting records and responds once they are durable.
//
// It owns the order of operations: decide, apply to the working image, append, answer. It must never answer before the
// records behind the answer are durable, never append the same thing twice, and never let a request end its leadership.
package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/controllerd/internal/feed"
	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/controllerd/internal/rules"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/stopwatch"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/transport"
)

const (
	// retryPause is the delay before retrying a failed follow or claim.
	retryPause = 50 * time.Millisecond
	// claimTimeout bounds one attempt to claim the log and to catch up with it.
	claimTimeout = 5 * time.Second
	// grace is how long appends, replies and snapshots in flight may continue when the controller stops.
	grace = time.Second
	// queueDepth is how many requests may wait for the loop.
	queueDepth = 1024
)

// Options describe a controller.
type Options struct {
	ID int32
	// Address is where other services reach it.
	Address   string
	ClusterID string
	Log       metalog.Log
	Feed      *feed.Feed
	Acks      *feed.Acks
	Control   rules.Settings
	// MayBootstrap, if set, is asked before a cluster is created. After a refusal the caller must stop the controller.
	MayBootstrap func(context.Context) bool
	// Corrupt, if set, is called instead of retrying when this controller's copy of the log is corrupt. The caller must stop it.
	Corrupt func(error)

	SnapshotBytes    int64
	SnapshotInterval time.Duration
	// BalanceInterval and UncleanInterval are the periods of the two kinds of elections; 0 means never.
	BalanceInterval time.Duration
	UncleanInterval time.Duration
	// TokenSweepInterval is how often expired delegation tokens are removed; 0 means never.
	TokenSweepInterval time.Duration
	Logger             *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// Controller follows the metadata log and, while active, appends to it.
type Controller struct {
	Options
	Metrics  *Metrics
	manager  *rules.Manager
	requests chan *operation
	// stopped is closed when Run has ended. Every request that the loop has taken has its answer by then.
	stopped chan struct{}
	// term is the current term while this controller is the active one and ready, else nil.
	term atomic.Pointer[activeTerm]
	// wait tracks the goroutines of appends, replies and snapshots. Their context, work, outlives that of Run by grace.
	wait sync.WaitGroup
	work context.Context
}

// New creates a controller.
func New(o Options) *Controller {
	random := rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	return &Controller{
		Options:  o,
		Metrics:  NewMetrics(),
		manager:  rules.New(o.Control, random, uuid.Random, o.Logger),
		requests: make(chan *operation, queueDepth),
		stopped:  make(chan struct{}),
	}
}

// Run works until the context is done.
func (c *Controller) Run(ctx context.Context) {
	defer close(c.stopped)
	work, stopWork := context.WithCancel(context.WithoutCancel(ctx))
	defer stopWork()
	c.work = work
	defer context.AfterFunc(ctx, func() { time.AfterFunc(grace, stopWork) })()
	var loops sync.WaitGroup
	loops.Go(func() { c.follow(ctx) })
	loops.Go(func() { c.lead(ctx) })
	loops.Wait()
	c.wait.Wait()
}

// spawn starts a goroutine that the controller waits for on shutdown.
func (c *Controller) spawn(do func(ctx context.Context)) {
	c.wait.Go(func() { do(c.work) })
}

// IsActive reports whether this controller is the active one, which decides requests and appends to the log.
func (c *Controller) IsActive() bool { return c.term.Load() != nil }

// ActiveSince returns when the current term began, if this controller is the active one.
func (c *Controller) ActiveSince() (time.Time, bool) {
	if t := c.term.Load(); t != nil {
		return t.began, true
	}
	return time.Time{}, false
}

// Answer is the result of a request.
type Answer struct {
	Reply any
	// Offset is the offset of the last record that the answer depends on.
	Offset int64
	// Opened is set only in an answer that creates partitions. It is closed once their leaders serve them, or after leaderWait.
	Opened <-chan struct{}
}

// operation is an in-flight request.
type operation struct {
	decide func(*rules.Manager) (rules.Decision, error)
	// deadline bounds the wait for leaders of new partitions.
	deadline time.Time
	// asked is when the request was queued.
	asked time.Time
	watch *stopwatch.Watch
	done  chan outcome
}

type outcome struct {
	answer Answer
	err    error
}

func (o *operation) finish(a Answer, err error) {
	select {
	case o.done <- outcome{a, err}:
	default: // Already answered.
	}
}

// Do runs a decision on the event loop and returns the answer once it is durable. The decision must not block or have side
// effects. An answer about new partitions waits for their leaders, at most maxWait.
func (c *Controller) Do(ctx context.Context, maxWait time.Duration, decide func(*rules.Manager) (rules.Decision, error)) (Answer, error) {
	if !c.IsActive() {
		return Answer{}, c.notActive()
	}
	op := &operation{decide: decide, asked: time.Now(), deadline: time.Now().Add(min(maxWait, leaderWait)), done: make(chan outcome, 1)}
	op.watch = stopwatch.From(ctx)
	defer op.watch.Lap("commit")
	if end, ok := ctx.Deadline(); ok && end.Before(op.deadline) {
		op.deadline = end
	}
	select {
	case c.requests <- op:
	case <-c.stopped:
	case <-ctx.Done():
		return Answer{}, errcode.RequestTimedOut.Wrap(ctx.Err())
	}
	select {
	case r := <-op.done:
		return r.answer, r.err
	case <-c.stopped:
		// If the loop has answered meanwhile, finish does nothing and that answer is read below.
		op.finish(Answer{}, c.notActive())
		r := <-op.done
		return r.answer, r.err
	case <-ctx.Done():
		return Answer{}, errcode.RequestTimedOut.Wrap(ctx.Err())
	}
}

// notActive returns NOT_CONTROLLER with the active controller's address.
func (c *Controller) notActive() error {
	holder := c.Feed.State().Holder
	if holder.ID == c.ID {
		return errcode.NotController.Err()
	}
	return transport.WithHint(errcode.NotController.Err(), holder.Address)
}

// follow keeps the feed in sync with the log.
func (c *Controller) follow(ctx context.Context) {
	for ctx.Err() == nil {
		err := c.followOnce(ctx)
		if ctx.Err() != nil || errors.Is(err, metalog.ErrClosed) {
			return
		}
		if errors.Is(err, metalog.ErrCorrupt) && c.Corrupt != nil {
			c.Corrupt(err)
			return
		}
		c.Logger.Warn("cannot follow the metadata log; retrying", "error", err)
		_ = lifecycle.Sleep(ctx, retryPause) // The loop checks the context.
	}
}

func (c *Controller) followOnce(ctx context.Context) error {
	if !c.Feed.State().Loaded {
		if err := c.load(ctx); err != nil {
			return err
		}
	}
	for event, err := range c.Log.Follow(ctx, c.Feed.State().Next) {
		var truncated *metalog.TruncatedError
		switch {
		case errors.As(err, &truncated):
			return c.load(ctx)
		case err != nil:
			return err
		case event.Holder != nil:
			c.Feed.SetHolder(*event.Holder)
		default:
			if err := c.Feed.Offer(event.Batch, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// load resets the feed to the last snapshot, or to the empty log.
func (c *Controller) load(ctx context.Context) error {
	s, err := c.Log.Snapshot(ctx)
	if errors.Is(err, metalog.ErrNoSnapshot) {
		c.Feed.Reset(metadata.Empty(c.ClusterID), -1)
		return nil
	}
	if err != nil {
		return err
	}
	var records []metarecord.Record
	for b, err := range s.Records {
		if err != nil {
			return err
		}
		r, err := metarecord.Decode(b)
		if err != nil {
			return fmt.Errorf("snapshot at offset %d: %w", s.EndOffset, err)
		}
		records = append(records, r)
	}
	delta, err := metadata.Empty(c.ClusterID).Apply(s.EndOffset-1, s.Epoch, records...)
	if err != nil {
		return fmt.Errorf("snapshot at offset %d: %w", s.EndOffset, err)
	}
	c.Feed.Reset(delta.Image(), s.Epoch)
	c.Logger.Info("loaded a snapshot of the metadata", "offset", s.EndOffset-1, "records", len(records))
	return nil
}

// lead acts as the active controller whenever the log elects this controller. Between terms it rejects queued requests.
func (c *Controller) lead(ctx context.Context) {
	leads := false
	for ctx.Err() == nil {
		if !leads {
			select {
			case leads = <-c.Log.Leadership():
			case op := <-c.requests:
				op.finish(Answer{}, c.notActive())
			case <-ctx.Done():
				return
			}
			continue
		}
		termCtx, cancel := context.WithCancel(ctx)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			if err := c.runTerm(termCtx); err != nil && termCtx.Err() == nil {
				c.Logger.Warn("resigning as the active controller", "error", err)
			}
		}()
		leads = c.watchTerm(ctx, ended)
		cancel()
		<-ended
	}
}

// watchTerm waits until a term must end or has ended, and reports whether this controller should claim the log again.
func (c *Controller) watchTerm(ctx context.Context, ended <-chan struct{}) bool {
	for {
		select {
		case leads := <-c.Log.Leadership():
			if !leads {
				return false
			}
		case <-ended:
			// If still the leader, claim again immediately, since no other controller will.
			return c.stillLeads(ctx)
		case <-ctx.Done():
			return false
		}
	}
}

// stillLeads waits a moment after a failed term, and reports whether to try again.
func (c *Controller) stillLeads(ctx context.Context) bool {
	t := time.NewTimer(retryPause)
	defer t.Stop()
	for {
		select {
		case leads := <-c.Log.Leadership():
			return leads
		case op := <-c.requests:
			op.finish(Answer{}, c.notActive())
		case <-t.C:
			return true
		case <-ctx.Done():
			return false
		}
	}
}
