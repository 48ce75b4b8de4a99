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
		m.isChecked.Store(true)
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
	err := m.retry(ctx, "list", prefix, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, m.config.RequestTimeout) // It does not grow, so that an outage is known soon.
		defer cancel()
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
		if s.unavailable.Swap(nil) != nil { // The outage is over for all uses.
			for _, b := range s.breakers {
				b.done(time.Now(), "", answered, nil, 0)
			}
		}
	case errors.Is(err, objectstore.ErrTransient), errors.Is(err, objectstore.ErrCredentials), errors.Is(err, objectstore.ErrRejected):
		lifecycle.Wake(s.requestFailed)
	}
}

// IsChecked implements objectstore.Monitor.
func (s *shared) IsChecked() bool { return s.isChecked.Load() }

// Unavailable implements objectstore.Monitor.
func (s *shared) Unavailable() error {
	if err := s.unavailable.Load(); err != nil {
		return *err
	}
	return nil
}
