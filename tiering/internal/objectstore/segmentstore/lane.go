package segmentstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// lane makes the requests of one use of the store, such as segments, recovery points or the relay, with their timeouts and retries. Every
// request passes through a lane. Each lane has its own gate, which limits the requests in flight, so that a busy use cannot hold up the
// others.
type lane struct {
	*shared
	use  objectstore.Use
	gate *gate
	// breaker fails requests at once while the store is down. It is nil except for segments and claims: the other uses have few callers,
	// which pace themselves.
	breaker *breaker
	// slowness lengthens the timeouts of uploads, and readSlowness the wait for the first byte of a segment.
	slowness, readSlowness atomic.Int32
	// checksumRefusedAt is when the store last took a plain object only without a checksum.
	checksumRefusedAt atomic.Pointer[time.Time]
	room              room
}

// errStopped marks the error of a Step.
var errStopped = errors.New("stopped at a step")

func (l *lane) step(name string) error {
	if l.deps.Step == nil {
		return nil
	}
	if err := l.deps.Step(name); err != nil {
		return fmt.Errorf("%w %s: %w", errStopped, name, err)
	}
	return nil
}

// The waits before a request is retried. They are short, since a caller is waiting.
var (
	retryBackoff    = backoff.Policy{Base: 50 * time.Millisecond, Max: 2 * time.Second}
	throttleBackoff = backoff.Policy{Base: 300 * time.Millisecond, Max: 5 * time.Second}
)

// opComplete ends a multipart upload; after a conflict it cannot be made again, only the whole upload can.
const opComplete = "complete_upload"

// credentialAttempts is the number of attempts when credentials are rejected: they may just have been renewed.
const credentialAttempts = 2

// patientAttempts outlast about half a minute of throttling.
const patientAttempts = 12

// maxTimeouts is how many request timeouts the last attempt of doGrowing may wait.
const maxTimeouts = 16

// doGrowing is retry for a request that cannot be resumed, so that on a slow link each attempt needs more time than the one before.
// The time counts from the request's last call of progress.
func (l *lane) doGrowing(ctx context.Context, op, key string, request func(ctx context.Context, progress func()) error) error {
	timeout := l.config.RequestTimeout
	return l.retry(ctx, op, key, func(ctx context.Context) error {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		timer := time.AfterFunc(timeout, func() { cancel(errStalled) })
		defer timer.Stop()
		err := request(ctx, func() { timer.Reset(timeout) })
		if err != nil && errors.Is(context.Cause(ctx), errStalled) {
			err = fmt.Errorf("the store has sent nothing for %s", timeout)
			timeout = min(2*timeout, l.config.RequestTimeout*maxTimeouts)
		}
		return err
	})
}

// do is retry with a deadline for each attempt. bytes is how much data the store has to process. A store that is slow, but
// available, gets more time after each timeout.
func (l *lane) do(ctx context.Context, op, key string, bytes int64, request func(context.Context) error) error {
	timeout := l.timeout(bytes)
	return l.retry(ctx, op, key, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		err := request(ctx)
		if ctx.Err() != nil && l.Unavailable() == nil {
			timeout = min(2*timeout, l.timeout(bytes)*maxTimeouts)
		}
		return err
	})
}

// retry sends a request until it succeeds, fails permanently, or runs out of attempts.
func (l *lane) retry(ctx context.Context, op, key string, request func(context.Context) error) error {
	for attempt := 1; ; attempt++ {
		err := l.once(ctx, op, key, request)
		if err == nil || !l.shouldRetry(ctx, attempt, err) || op == opComplete && errors.Is(err, blob.ErrConflict) {
			return err
		}
		l.metrics.ops.Of(op).retries.Add(1)
		l.deps.Logger.Debug("retrying a request to the object store", "op", op, "key", key, "attempt", attempt, "error", err)
		if l.wait(ctx, attempt, err) != nil {
			return err
		}
	}
}

// shouldRetry reports whether a request is worth another attempt.
func (l *lane) shouldRetry(ctx context.Context, attempt int, err error) bool {
	limit := l.config.Attempts
	switch {
	case l.use == objectstore.ForRelay:
		limit = 1
	case errors.Is(err, objectstore.ErrCredentials):
		limit = min(limit, credentialAttempts)
	case l.use == objectstore.ForPoints && l.isThrottled(err):
		limit = max(limit, patientAttempts)
	}
	return objectstore.MayRetry(err) && !errors.Is(err, errCircuitOpen) && attempt < limit && ctx.Err() == nil
}

// isThrottled reports whether a failure counts as throttling. For a point, whose failure wastes much work, a bare 503 does. For
// segments it stays an outage, of which the controller must learn soon.
func (l *lane) isThrottled(err error) bool {
	if l.use == objectstore.ForPoints {
		return objectstore.IsBusy(err)
	}
	return errors.Is(err, objectstore.ErrThrottled)
}

// wait waits before the next attempt.
func (l *lane) wait(ctx context.Context, failures int, err error) error {
	policy := retryBackoff
	if l.isThrottled(err) {
		policy = throttleBackoff
	}
	return lifecycle.Sleep(ctx, backoff.Jitter(policy.Delay(failures)))
}

// errCircuitOpen is the cause when a request was not made because the store is unavailable.
var errCircuitOpen = errors.New("too many consecutive failures")

// circuitOpen says why no request is made, and for how long.
func (l *lane) circuitOpen(wait time.Duration) error {
	var last *objectstore.Error
	if errors.As(l.breaker.reason(), &last) && last.Err != nil {
		return fmt.Errorf("%w: %w; next attempt in %s", errCircuitOpen, last.Err, wait.Round(time.Millisecond))
	}
	return fmt.Errorf("%w; next attempt in %s", errCircuitOpen, wait.Round(time.Millisecond))
}

// enter takes a slot for a request, unless the store is unavailable.
func (l *lane) enter(ctx context.Context, op, key string) error {
	if err := l.gate.enter(ctx); err != nil {
		return &objectstore.Error{Kind: objectstore.ErrTransient, Op: op, Key: key, Err: err}
	}
	if l.breaker == nil {
		return nil
	}
	if d, ok := l.breaker.allow(time.Now(), op+key); !ok {
		l.gate.leave(time.Now(), false, false)
		return &objectstore.Error{Kind: objectstore.ErrTransient, Op: op, Key: key, Err: l.circuitOpen(d)}
	}
	return nil
}

// leave releases a request's slot and records its outcome.
func (l *lane) leave(ctx context.Context, op, key string, err error) {
	o := answered
	switch {
	case err != nil && ctx.Err() != nil:
		o = unknown
	case errors.Is(err, objectstore.ErrTransient):
		o = unreachable
	}
	if o != unknown {
		l.observe(err)
	}
	if l.breaker != nil {
		l.breaker.done(time.Now(), op+key, o, err, rand.Float64())
	}
	l.gate.leave(time.Now(), l.isThrottled(err), err == nil)
}

// once makes one attempt at a request, and counts it.
func (l *lane) once(ctx context.Context, op, key string, request func(context.Context) error) error {
	if err := l.enter(ctx, op, key); err != nil {
		return err
	}
	begun := time.Now()
	err := withKind(op, key, request(ctx))
	l.metrics.requested(l.use, op, err, time.Since(begun))
	l.leave(ctx, op, key, err)
	if err == nil && op == "list" {
		l.listedAt.Store(new(time.Now()))
	}
	return err
}

// timeout returns the timeout for a request with a body.
func (l *lane) timeout(bytes int64) time.Duration {
	return l.config.RequestTimeout + time.Duration(bytes/l.config.MinBytesPerSecond)*time.Second
}

// withKind makes sure that an error is of a kind.
func withKind(op, key string, err error) error {
	if err == nil || objectstore.KindName(err) != "other" {
		return err
	}
	return &objectstore.Error{Kind: objectstore.ErrTransient, Op: op, Key: key, Err: err}
}

// Head implements objectstore.Objects. If the answer is a bare refusal, a read of one byte finds out its reason.
func (l *lane) Head(ctx context.Context, key string) (info blob.Info, err error) {
	err = l.do(ctx, "head", key, 0, func(ctx context.Context) error {
		info, err = l.store.Head(ctx, key)
		if !errors.Is(err, blob.ErrNoReason) {
			return err
		}
		body, _, reason := l.store.Get(ctx, key, 0, 1)
		if reason != nil {
			return reason
		}
		return errors.Join(err, body.Close())
	})
	return info, err
}
