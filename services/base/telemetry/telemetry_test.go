package telemetry

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestBucketsHoldTheirDurations(t *testing.T) {
	for d, want := range map[time.Duration]int{-1: 0, 0: 0, 1000: 0, 1001: 1, 2000: 1, 2001: 2, time.Minute: 26, time.Hour: 27} {
		h := NewHistogram()
		h.Observe(d)
		if got := h.snapshot().BucketCounts; got[want] != 1 {
			t.Errorf("%v: got counts %v, want it in bucket %d", d, got, want)
		}
	}
}

func TestUnregisteredCollectorIsNotScraped(t *testing.T) {
	var m Metrics
	m.Register(func(to *Scrape) { to.Gauge("g", "", 1, "from", "kept") })
	m.Register(func(to *Scrape) { to.Gauge("g", "", 2, "from", "removed") })()
	if got, _ := m.Scrape().Sum("g"); got != 1 {
		t.Errorf("got %v, want 1", got)
	}
}

func TestHistogramCountsAll(t *testing.T) {
	h := NewHistogram()
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for i := range 1000 {
				h.Observe(time.Duration(i) * time.Microsecond)
			}
		})
	}
	wg.Wait()
	if p := h.snapshot(); p.Count != 4000 || p.Sum < 1.99 || p.Sum > 2.01 {
		t.Errorf("got count %d and sum %v, want 4000 and 1.998", p.Count, p.Sum)
	}
}

func TestLogger(t *testing.T) {
	var out bytes.Buffer
	log, level, err := NewLogger(&out, "warn", "json")
	if err != nil {
		t.Fatal(err)
	}
	log.Info("quiet")
	log.Warn("loud", "n", 1)
	if s := out.String(); strings.Contains(s, "quiet") || !strings.Contains(s, `"msg":"loud","n":1`) {
		t.Errorf("logged %q, want only the warning, as JSON", s)
	}
	level.Set(slog.LevelInfo)
	log.Info("heard")
	if !strings.Contains(out.String(), "heard") {
		t.Error("the level cannot be changed")
	}
	for _, bad := range [][2]string{{"verbose", "text"}, {"info", "xml"}} {
		if _, _, err := NewLogger(&out, bad[0], bad[1]); err == nil {
			t.Errorf("%v was accepted", bad)
		}
	}
}

func BenchmarkObserve(b *testing.B) {
	h := NewHistogram()
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		d := time.Duration(0)
		for pb.Next() {
			d += 977
			h.Observe(d & 0xffffff)
		}
	})
}
