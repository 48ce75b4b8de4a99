package segmentstore_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

func TestBadObjectsDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newFakeStore()
		m := manager(t, store, nil)
		good, d, _ := storetest.Segment(uuid.Random(), 0, 1000)
		storetest.Copy(t, m, good, d)
		store.before = func(_ context.Context, op string, _ int) error { return refused(objectstore.ErrTransient, op, nil) }
		for i := range 100 {
			bad := *good
			bad.ID = uuid.UUID{byte(i % 20)}
			m.FetchIndexes(t.Context(), &bad)
		}
		store.before = nil
		storetest.Read(t, m, good, 0, 10)
	})
}

func TestAStoreThatHangsIsNeverCheckedAndAvailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newFakeStore()
		store.before = func(ctx context.Context, _ string, _ int) error {
			<-ctx.Done()
			return ctx.Err()
		}
		m := manager(t, store, nil)
		go m.Watch(t.Context())
		for start := time.Now(); !m.IsChecked(); time.Sleep(time.Second) {
			if time.Since(start) > 5*time.Minute {
				t.Fatal("the first check has no outcome")
			}
		}
		if m.Unavailable() == nil {
			t.Error("the store counts as available")
		}
	})
}

func TestWatch(t *testing.T) {
	for name, tt := range map[string]struct {
		ops         string
		kind        error
		unavailable bool
		logLines    int
	}{
		"one forbidden object": {"get", objectstore.ErrCredentials, false, 0},
		"refused credentials":  {"get list", objectstore.ErrCredentials, true, 2},
		"no bucket":            {"get list", objectstore.ErrRejected, true, 2},
		"outage":               {"get list", objectstore.ErrTransient, true, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			var failing atomic.Bool
			store := newFakeStore()
			store.before = func(_ context.Context, op string, _ int) error {
				if failing.Load() && strings.Contains(tt.ops, op) {
					return refused(tt.kind, op, nil)
				}
				return nil
			}
			m := manager(t, store, func(_ *segmentstore.Config, d *segmentstore.Deps) {
				d.Logger = slog.New(slog.NewTextHandler(&log, nil))
			})
			go m.Watch(t.Context())
			s, d, _ := storetest.Segment(uuid.Random(), 0, 1000)
			storetest.Copy(t, m, s, d)
			synctest.Wait()
			failing.Store(true)
			m.FetchIndexes(t.Context(), s)
			time.Sleep(time.Minute)
			if err := m.Unavailable(); (err != nil) != tt.unavailable {
				t.Errorf("%s: got %v, want unavailable %v", name, err, tt.unavailable)
			}
			failing.Store(false)
			time.Sleep(time.Minute)
			synctest.Wait()
			if err := m.Unavailable(); err != nil || strings.Count(log.String(), "\n") != tt.logLines {
				t.Errorf("%s: after recovery got %v and log %q, want no error and %d lines", name, err, log.String(), tt.logLines)
			}
		})
	}
}

func TestWatchNoticesTheLossOfAnIdleStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := time.Now().Add(time.Hour)
		store := newFakeStore()
		store.before = func(_ context.Context, op string, _ int) error {
			if time.Now().After(lost) {
				return refused(objectstore.ErrTransient, op, nil)
			}
			return nil
		}
		m := manager(t, store, nil)
		go m.Watch(t.Context())
		time.Sleep(time.Hour + 2*time.Minute)
		if m.Unavailable() == nil {
			t.Error("got an available store, want its loss noticed")
		}
	})
}

// slowStore takes uploads at 10 KB/s, behind 4 MiB of socket buffers.
type slowStore struct{ blob.Store }

func (s slowStore) Put(ctx context.Context, o blob.PutObject) error {
	piece := make([]byte, 10_000)
	for at := int64(0); at < o.Bytes; at += 10_000 {
		if ahead := at + 4<<20; ahead < o.Bytes {
			o.Body.ReadAt(piece, ahead)
		}
		if err := lifecycle.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	return s.Store.Put(ctx, o)
}

func TestCopyToASlowStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, d, _ := storetest.Segment(uuid.Random(), 0, 12<<20)
		storetest.Copy(t, manager(t, slowStore{newFakeStore()}, nil), s, d)
	})
}
