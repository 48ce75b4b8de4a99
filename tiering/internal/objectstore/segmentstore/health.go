package segmentstore

import (
	"context"
	"errors"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// probeBackoff spaces the checks of a store whose requests fail.
var probeBackoff = backoff.Policy{Base: 2 * time.Second, Max: 15 * time.Second}

// idleProbeInterval spaces the checks of a store without failed requests, which may have no requests at all.
const idleProbeInterval = time.Minute

// Watch implements objectstore.Monitor.
func (m *Manager) Watch(ctx context.Context) {
	for failures := 0; ; {
		switch err := m.probe(ctx); {
		case ctx.Err() != nil:
			return
		case err != nil:
			m.unavailable.Store(&err)
			failures++
			if failures == 1 {
				m.deps.Logger.Warn("the object store cannot be used; segments stay on the storage nodes meanwhile", "error", err)
			}
		case failures > 0:
			m.unavailable.Store(nil)
			m.deps.Logger.Warn("the object store can be used now", "attempts", failures+1)
			failures = 0
		}
		if lifecycle.Sleep(ctx, probeBackoff.Delay(max(1, failures))) != nil {
			return
		}
		if failures == 0 {
			select {
			case <-m.requestFailed:
			case <-time.After(idleProbeInterval):
			case <-ctx.Done():
				return
			}
		}
	}
}

// probe lists an empty prefix, which needs the endpoint, the bucket and the credentials but no object.
func (m *Manager) probe(ctx context.Context) error {
	prefix := segmentobject.Root(m.config.Prefix, m.config.ClusterID) + uuid.Random().String() + "/"
	err := m.do(ctx, "list", prefix, 0, func(ctx context.Context) error {
		_, err := m.store.List(ctx, prefix, "")
		return err
	})
	if errors.Is(err, objectstore.ErrThrottled) {
		return nil
	}
	return err
}

// observe tells Watch how a request ended.
func (s *shared) observe(err error) {
	switch {
	case err == nil:
		s.unavailable.Store(nil)
	case errors.Is(err, objectstore.ErrTransient), errors.Is(err, objectstore.ErrCredentials), errors.Is(err, objectstore.ErrRejected):
		lifecycle.Wake(s.requestFailed)
	}
}

// Unavailable implements objectstore.Monitor.
func (s *shared) Unavailable() error {
	if err := s.unavailable.Load(); err != nil {
		return *err
	}
	return nil
}

// refusal is an upload that has found no room.
type refusal struct {
	err error
	at  time.Time
}

// refusalLifetime is how long a refusal counts if nothing repeats the upload.
const refusalLifetime = 10 * time.Minute

// observeRoom keeps the uses apart, because a quota may leave room for a claim, but not for a segment.
func (l *lane) observeRoom(op string, err error) {
	switch {
	case errors.Is(err, objectstore.ErrFull):
		l.full.Store(&refusal{err: err, at: time.Now()})
	case err == nil && (op == "put" || op == opComplete):
		l.full.Store(nil)
	}
}

// Full implements objectstore.Monitor.
func (m *Manager) Full() error {
	for _, use := range []objectstore.Use{objectstore.ForSegments, objectstore.ForPoints, objectstore.ForClaims} {
		if r := m.lanes[use].full.Load(); r != nil && time.Since(r.at) < refusalLifetime {
			return r.err
		}
	}
	return nil
}
