package coldread_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/producersnapshot"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
)

func threeSegments(t *testing.T) (*fakeManager, *history) {
	f := newFake()
	h := &history{}
	for range 3 {
		h.write(t, f, rand.New(rand.NewPCG(1, 1)), segmentShape{batches: 10, batchBytes: sized(100_000)})
	}
	return f, h
}

func TestFailuresAreRemembered(t *testing.T) {
	for kind, spoil := range map[error]func([]byte) []byte{
		objectstore.ErrNotFound: func([]byte) []byte { return nil },
		objectstore.ErrCorrupt:  func(b []byte) []byte { return make([]byte, len(b)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			f, h := threeSegments(t)
			id := h.segments[0].ID
			good := f.logs[id]
			f.logs[id] = spoil(good)
			var log bytes.Buffer
			r := newReader(t, f, func(_ *coldread.Config, d *coldread.Deps) { d.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
			for range 6000 {
				if _, _, err := read(t.Context(), r, coldread.ReadRequest{Segments: h.segments, MaxBytes: 1 << 20}); !errors.Is(err, kind) {
					t.Fatalf("got %v, want %v", err, kind)
				}
				time.Sleep(10 * time.Millisecond)
			}
			if n, lines := len(f.requests()), strings.Count(log.String(), "topic=t "); n > 30 || lines != 1 || len(r.Failures()) != 1 {
				t.Errorf("%v: %d requests, %d log lines and failures %v in a minute; want at most 30, one and one", kind, n, lines, r.Failures())
			}
			consume(t, r, h, h.segments[1].BaseOffset, 1<<20)
			time.Sleep(10 * time.Second)
			f.logs[id] = good
			consume(t, r, h, 0, 1<<20)
			if len(r.Failures()) != 0 {
				t.Errorf("failures %v after the object is back, want none", r.Failures())
			}
		})
	}
}

func TestAnOutageIsForgottenBeforeDamage(t *testing.T) {
	for kind, want := range map[error]int{objectstore.ErrTransient: 0, objectstore.ErrThrottled: 0, objectstore.ErrNotFound: 1} {
		synctest.Test(t, func(t *testing.T) {
			f, h := threeSegments(t)
			f.onIndex = func(*objectstore.SegmentMetadata) error { return &objectstore.Error{Kind: kind} }
			r := newReader(t, f, func(*coldread.Config, *coldread.Deps) {})
			for range 10 {
				if _, _, err := read(t.Context(), r, coldread.ReadRequest{Segments: h.segments[:1], MaxBytes: 1 << 20}); !errors.Is(err, kind) {
					t.Fatalf("got %v, want %v", err, kind)
				}
				time.Sleep(30 * time.Second)
				if got := r.Failures(); len(got) != 1 {
					t.Fatalf("%v: failures %v while a consumer keeps trying, want one", kind, got)
				}
			}
			time.Sleep(20 * time.Second)
			if got := r.Failures(); len(got) != want {
				t.Errorf("%v: failures %v after the consumer has left, want %d", kind, got, want)
			}
		})
	}
}

func TestSlowStoreMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, h := threeSegments(t)
		var request context.Context
		f.onFetch = func(ctx context.Context, _ *objectstore.SegmentMetadata, _, _ int64) error { request = ctx; return nil }
		f.onStream = func(p []byte, _ int64) (int, error) {
			return len(p), lifecycle.Sleep(request, time.Duration(len(p))*time.Second/10_000)
		}
		if data, _, err := read(t.Context(), newReader(t, f, nil), coldread.ReadRequest{Segments: h.segments, MaxBytes: 1 << 20}); len(data) == 0 {
			t.Errorf("at 10 KB/s: got error %v, want records", err)
		}
	})
}

func TestOffsetOfMaxTimestamp(t *testing.T) {
	f, h := threeSegments(t)
	last := h.end - 1
	for name, tt := range map[string]struct{ lastOffset, atLeastMs, want int64 }{
		"no local record":                   {last, -1, last},
		"a tie goes to the earlier record":  {last, 1000 + 10*last, last},
		"the local log is newer":            {last, 1001 + 10*last, -1},
		"the newest records were truncated": {last - 3, -1, last - 3},
	} {
		segments := slices.Clone(h.segments)
		segments[2].LastOffset = tt.lastOffset
		got, ok, err := newReader(t, f, nil).OffsetOfMaxTimestamp(t.Context(), segments, tt.atLeastMs, 0)
		if err != nil || ok != (tt.want >= 0) || ok && got.Offset != tt.want {
			t.Errorf("%s: got %+v, %v, %v; want offset %d", name, got, ok, err, tt.want)
		}
	}
}

func TestOverlappingSegmentsListATransactionOnce(t *testing.T) {
	f := newFake()
	h := &history{}
	for range 2 {
		h.write(t, f, rand.New(rand.NewPCG(1, 1)), segmentShape{batches: 5, batchBytes: sized(1), aborted: []abortedEntry{{7, 2, 4, 5}}})
	}
	if got, _, err := newReader(t, f, nil).AbortedTransactions(t.Context(), h.segments, 0, 10); err != nil || len(got) != 1 {
		t.Errorf("got %v, %v; want one transaction", got, err)
	}
}

func TestALostSegmentStopsOnlyTheReadersOfItsTransactions(t *testing.T) {
	openSince := func(offset int64) []byte {
		body := (&producersnapshot.Entry{TxnStart: offset}).AppendTo([]byte{0, 0, 0, 1})
		sum := crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli))
		return append(binary.BigEndian.AppendUint32([]byte{0, 1}, sum), body...)
	}
	for name, tt := range map[string]struct {
		snapshot []byte
		readable bool
	}{
		"no open transaction": {openSince(-1), true},
		"one behind the read": {openSince(3), true},
		"one within the read": {openSince(2), false},
		"a damaged snapshot":  {append(openSince(2)[:55], 3), false},
		"no snapshot":         {nil, false},
	} {
		f, h := threeSegments(t)
		f.indexes[h.segments[1].ID].ProducerSnapshot = tt.snapshot
		h.segments[2].TxnIndexEmpty = false
		delete(f.indexes, h.segments[2].ID)
		if _, complete, err := newReader(t, f, nil).AbortedTransactions(t.Context(), h.segments, 0, 3); complete != tt.readable || (err == nil) != tt.readable {
			t.Errorf("%s: got %t, %v; want a complete list: %t", name, complete, err, tt.readable)
		}
	}
}
