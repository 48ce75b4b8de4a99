package metadata

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// How a follower deals with controllers.
const (
	// silenceLimit is how long a controller may be silent before the follower switches to another; a live one sends a
	// heartbeat every 500 ms.
	silenceLimit = 2 * time.Second
	// ackInterval bounds how often a busy follower acknowledges. An idle one does so at once.
	ackInterval = 20 * time.Millisecond
	// idleAckInterval is how often an idle follower acknowledges, so that DescribeQuorum shows it as live.
	idleAckInterval = time.Second
	// eventQueue is how many decoded messages may wait for the applying goroutine. Queued messages are merged into one delta.
	eventQueue = 64
)

var retryBackoff = backoff.Policy{Base: 20 * time.Millisecond, Max: time.Second}

// Source opens streams of the metadata log.
type Source interface {
	// Open returns a stream to a live controller, preferably a different one from last time. It lives until the context is
	// done.
	Open(ctx context.Context) (Stream, error)
}

// Stream is the client's side of FollowMetadata. Send and Recv are each called by one goroutine at a time.
type Stream interface {
	Send(*controllerv1.FollowMetadataRequest) error
	Recv() (*controllerv1.FollowMetadataResponse, error)
}

// Publisher receives each new image.
type Publisher interface {
	// Publish is called for each image, in order, always from the same goroutine. Follower.Image shows the image, and the
	// controller learns that this member has it, only after all publishers have returned. The first call carries a delta from
	// an empty image. The context is cancelled when the follower stops.
	Publish(ctx context.Context, delta *Delta, image *Image)
}

// PublisherFunc adapts a function to a Publisher.
type PublisherFunc func(ctx context.Context, delta *Delta, image *Image)

// Publish calls the function.
func (f PublisherFunc) Publish(ctx context.Context, delta *Delta, image *Image) { f(ctx, delta, image) }

// Config describes a follower.
type Config struct {
	Kind controllerv1.ServiceKind
	ID   int32
	// ClusterID is the cluster that this member belongs to. If empty, the first controller's id is adopted. Once it is set,
	// metadata from another cluster is a failure.
	ClusterID string
	Source    Source
	Logger    *slog.Logger
	// MemberEpoch returns the member's current epoch for acknowledgements; nil for members without one.
	MemberEpoch func() int64
}

// ActiveController is the active controller according to the last heartbeat.
type ActiveController struct {
	// ID is -1 while none is known.
	ID int32
	// Address is its gRPC address.
	Address string
	Epoch   int32
}

// Follower keeps an image in sync with the controllers' metadata log. It is a lifecycle.Service.
//
// Two goroutines do the work. One keeps a stream to some controller and decodes incoming messages. The other owns the
// loader and the publishers; what it has applied is acknowledged to the controller.
type Follower struct {
	config Config
	logger *slog.Logger

	image   atomic.Pointer[Image]
	active  atomic.Pointer[ActiveController]
	ready   atomic.Bool
	failure atomic.Pointer[error]

	events chan event
	// wake signals new subscribers or a requested acknowledgement to the applying goroutine.
	wake         chan struct{}
	ackRequested atomic.Bool

	mu sync.Mutex
	// moved is closed and replaced when the image advances or the follower becomes ready.
	moved       chan struct{}
	subscribers []Publisher

	failed chan error
	stop   context.CancelFunc
	done   sync.WaitGroup
}

// NewFollower creates a follower that does nothing until it is started.
func NewFollower(c Config) *Follower {
	f := &Follower{
		config: c,
		logger: c.Logger,
		events: make(chan event, eventQueue),
		wake:   make(chan struct{}, 1),
		moved:  make(chan struct{}),
		failed: make(chan error, 1),
	}
	f.image.Store(Empty(c.ClusterID))
	f.active.Store(&ActiveController{ID: -1, Epoch: -1})
	return f
}

// Subscribe adds a publisher. It is called first with the current state, then for every later image.
func (f *Follower) Subscribe(p Publisher) {
	f.mu.Lock()
	f.subscribers = append(f.subscribers, p)
	f.mu.Unlock()
	f.poke()
}

// Acknowledge resends the applied offset. A storage node calls it when its epoch changes.
func (f *Follower) Acknowledge() {
	f.ackRequested.Store(true)
	f.poke()
}

func (f *Follower) poke() { lifecycle.Wake(f.wake) }

// Image returns the last image that all publishers have seen; an empty one before the first.
func (f *Follower) Image() *Image { return f.image.Load() }

// ActiveController returns the last known active controller.
func (f *Follower) ActiveController() ActiveController { return *f.active.Load() }

// Await returns when Image is at the offset or beyond, or with the context's error.
func (f *Follower) Await(ctx context.Context, offset int64) error {
	return f.await(ctx, func() bool { return f.Image().Offset() >= offset })
}

// AwaitReady returns when the follower has caught up with the log for the first time, or with the context's error.
func (f *Follower) AwaitReady(ctx context.Context) error { return f.await(ctx, f.ready.Load) }

func (f *Follower) await(ctx context.Context, reached func() bool) error {
	for !reached() {
		f.mu.Lock()
		moved := f.moved
		f.mu.Unlock()
		if reached() {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (f *Follower) broadcast() {
	f.mu.Lock()
	close(f.moved)
	f.moved = make(chan struct{})
	f.mu.Unlock()
}

// Start starts following the log. It does not wait for a controller; AwaitReady does.
func (f *Follower) Start(context.Context) error {
	ctx, cancel := context.WithCancel(context.Background())
	f.stop = cancel
	f.done.Go(func() { f.pull(ctx) })
	f.done.Go(func() { f.apply(ctx) })
	return nil
}

// Stop stops following. Image keeps the last image.
func (f *Follower) Stop(ctx context.Context) error {
	f.stop()
	stopped := make(chan struct{})
	go func() {
		f.done.Wait()
		close(stopped)
	}()
	select {
	case <-stopped:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stop following the metadata: %w", ctx.Err())
	}
}

func (f *Follower) fail(err error) {
	if f.failure.CompareAndSwap(nil, &err) {
		f.failed <- err
	}
}

// Failed reports controllers of another cluster, or metadata that was restored from a backup.
func (f *Follower) Failed() <-chan error { return f.failed }

// Ready returns nil once the follower has caught up with the log for the first time.
func (f *Follower) Ready() error {
	if err := f.failure.Load(); err != nil {
		return *err
	}
	if !f.ready.Load() {
		return errors.New("the cluster's metadata is not loaded yet")
	}
	return nil
}

// session is one stream to a controller.
type session struct {
	cancel context.CancelCauseFunc
	// acks holds the latest offset to acknowledge.
	acks chan int64
	// over is set by the applying goroutine: the stream's remaining messages are discarded.
	over bool
	// snapshot is the image being built from an incoming snapshot; owned by the applying goroutine.
	snapshot *snapshotBuilder
}

// fail ends the stream. Only the applying goroutine calls it.
func (s *session) fail(err error) {
	s.over = true
	s.cancel(err)
}

// acknowledge hands an offset to sendAcks, in place of any older one that has not been sent yet.
func (s *session) acknowledge(offset int64) {
	select {
	case <-s.acks:
	default:
	}
	s.acks <- offset
}

// pull keeps a stream open until the context is done.
func (f *Follower) pull(ctx context.Context) {
	for failures := 1; ctx.Err() == nil; failures++ {
		from, ok := f.position(ctx)
		if !ok {
			return
		}
		began := time.Now()
		err := f.followOnce(ctx, from)
		if ctx.Err() != nil {
			return
		}
		switch errcode.Of(err) {
		case errcode.PositionOutOfRange:
			f.fail(fmt.Errorf("the controllers' metadata was restored from a backup; this process stops serving, "+
				"restart it to adopt the restored metadata: %w", err))
			return
		case errcode.InconsistentClusterId:
			f.fail(fmt.Errorf("the controllers belong to another cluster: %w", err))
			return
		}
		f.logger.Info("metadata stream ended", "error", err, "next_offset", from.offset)
		if time.Since(began) > retryBackoff.Max {
			failures = 1
		}
		_ = lifecycle.Sleep(ctx, backoff.Jitter(retryBackoff.Delay(failures))) // The loop checks the context.
	}
}

// followOnce follows one controller until its stream ends, and returns the reason.
func (f *Follower) followOnce(ctx context.Context, from position) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// The same timer bounds the opening and every silence after it.
	silence := time.AfterFunc(silenceLimit, func() { cancel(errSilent) })
	defer silence.Stop()
	stream, err := f.config.Source.Open(ctx)
	if err != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	err = stream.Send(&controllerv1.FollowMetadataRequest{
		Kind: f.config.Kind, Id: f.config.ID, ClusterId: f.Image().ClusterID(),
		FromOffset: from.offset, LastEpoch: from.epoch, LastTimestampMs: from.timestampMs, MemberEpoch: f.memberEpoch(),
	})
	if err != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	s := &session{cancel: cancel, acks: make(chan int64, 1)}
	var acknowledging sync.WaitGroup
	acknowledging.Go(func() { f.sendAcks(ctx, stream, s) })
	defer acknowledging.Wait()
	defer cancel(nil)
	for {
		message, err := stream.Recv()
		if err != nil {
			return errors.Join(err, context.Cause(ctx))
		}
		e, err := decode(s, message)
		if err != nil {
			// Most likely the controllers are newer than this process.
			f.logger.Error("cannot decode metadata; the controllers may be newer than this process", "error", err)
			return err
		}
		// Do not count time spent blocked on our side as controller silence.
		silence.Stop()
		select {
		case f.events <- e:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		silence.Reset(silenceLimit)
	}
}

var errSilent = errors.New("no heartbeat from the controller")

func (f *Follower) sendAcks(ctx context.Context, stream Stream, s *session) {
	for {
		select {
		case offset := <-s.acks:
			err := stream.Send(&controllerv1.FollowMetadataRequest{
				Kind: f.config.Kind, Id: f.config.ID, AppliedOffset: offset, MemberEpoch: f.memberEpoch(),
			})
			if err != nil {
				s.cancel(fmt.Errorf("acknowledge metadata: %w", err))
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

func (f *Follower) memberEpoch() int64 {
	if f.config.MemberEpoch == nil {
		return -1
	}
	return f.config.MemberEpoch()
}
