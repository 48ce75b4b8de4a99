package segmentstore_test

import (
	"bytes"
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

// slowLink gives each read, counted from 1, a rate of its own.
type slowLink struct {
	blob.Store
	bytesPerSecond func(read int64) int
	reads, carried atomic.Int64
}

func (l *slowLink) Get(ctx context.Context, key string, start, end int64) (io.ReadCloser, int64, error) {
	body, size, err := l.Store.Get(ctx, key, start, end)
	return &slowBody{body, ctx, l, l.bytesPerSecond(l.reads.Add(1))}, size, err
}

type slowBody struct {
	io.ReadCloser
	ctx            context.Context
	link           *slowLink
	bytesPerSecond int
}

func (b *slowBody) Read(p []byte) (int, error) {
	p = p[:min(len(p), 1000)]
	if err := lifecycle.Sleep(b.ctx, time.Duration(len(p))*time.Second/time.Duration(b.bytesPerSecond)); err != nil {
		return 0, err
	}
	n, err := b.ReadCloser.Read(p)
	b.link.carried.Add(int64(n))
	return n, err
}

func TestTricklingReadsAreRaced(t *testing.T) {
	const size, trickle, fast = 4 << 20, 3000, 50 << 20
	trickling := func(reads int64) func(int64) int {
		return func(read int64) int {
			if read <= reads {
				return trickle
			}
			return fast
		}
	}
	for name, tt := range map[string]struct {
		bytesPerSecond func(read int64) int
		within         time.Duration
	}{
		"one request trickles":   {trickling(1), 2 * time.Second},
		"so does the second":     {trickling(2), 6 * time.Second},
		"the whole link is slow": {func(int64) int { return 50_000 }, size / 50_000 * time.Second * 11 / 10},
	} {
		synctest.Test(t, func(t *testing.T) {
			link := &slowLink{Store: newFakeStore(), bytesPerSecond: tt.bytesPerSecond}
			s, d, log := storetest.Segment(uuid.Random(), 0, size)
			storetest.Copy(t, manager(t, link.Store, nil), s, d)
			began := time.Now()
			got := storetest.Read(t, manager(t, link, nil), s, 0, size)
			if took, carried := time.Since(began), link.carried.Load(); !bytes.Equal(got, log) || took > tt.within || carried > size*11/10 {
				t.Errorf("%s: got the right bytes: %t, in %s with %d sent; want them within %s and at most %d sent",
					name, bytes.Equal(got, log), took, carried, tt.within, size*11/10)
			}
		})
	}
}

func TestListingOverASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newFakeStore()
		store.before = func(ctx context.Context, _ string, _ int) error { return lifecycle.Sleep(ctx, 30*time.Second) }
		if err := manager(t, store, nil).ListObjects(t.Context(), objectstore.Scope{}, nil); err != nil {
			t.Errorf("got %v, want a page that takes 30 s to arrive", err)
		}
	})
}
