package adminport

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/telemetry"
)

func get(t *testing.T, url string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

func TestAdmin(t *testing.T) {
	metrics, err := telemetry.NewMetrics()
	if err != nil {
		t.Fatal(err)
	}
	h := telemetry.NewHistogram()
	metrics.Register(func(to *telemetry.Scrape) {
		to.Counter("chancery_things_total", "Things.", 3)
		to.Histogram("chancery_wait_seconds", "How long.", h, "api", "Produce")
	})
	h.Observe(3 * time.Microsecond)

	missing := errors.New("no metadata yet")
	var mu sync.Mutex
	a := New(Config{Address: "127.0.0.1:0", Metrics: metrics, Logger: slog.New(slog.DiscardHandler),
		Ready: func() error { mu.Lock(); defer mu.Unlock(); return missing }})
	if a.Ready() == nil {
		t.Error("ready before the start")
	}
	if err := a.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	url := "http://" + a.Address()
	if code, body := get(t, url+"/readyz"); code != 503 || !strings.Contains(body, "no metadata yet") {
		t.Errorf("readyz = %d %q, want 503 with the reason", code, body)
	}
	wantStatus := func(query string, want int) {
		t.Helper()
		if code, body := get(t, url+"/readyz"+query); code != want {
			t.Errorf("readyz%s = %d %q, want %d", query, code, body, want)
		}
	}
	wantStatus("?stopping=404", 503)
	wantStatus("?stopping=drain", 400)
	mu.Lock()
	missing = errors.Join(missing, ErrStopping)
	mu.Unlock()
	wantStatus("", 503)
	wantStatus("?stopping=404", 404)
	mu.Lock()
	missing = nil
	mu.Unlock()
	for path, want := range map[string]string{
		"/readyz":              "ok",
		"/readyz?stopping=404": "ok",
		"/livez":               "ok",
		"/metrics":             "chancery_things_total 3",
		"/debug/pprof/cmdline": "",
	} {
		if code, body := get(t, url+path); code != 200 || !strings.Contains(body, want) {
			t.Errorf("%s: %d, want %q in %q", path, code, want, body)
		}
	}
	// The handler itself waits for its seconds in a select, which is an event for the profile.
	get(t, url+"/debug/pprof/block?seconds=1")
	if _, body := get(t, url+"/debug/pprof/block?debug=1"); !strings.Contains(body, "runtime.selectgo") {
		t.Errorf("got the block profile %q, want the events of that second", body)
	}
	_, body := get(t, url+"/metrics")
	for _, want := range []string{
		`chancery_wait_seconds_bucket{api="Produce",le="2e-06"} 0`,
		`chancery_wait_seconds_bucket{api="Produce",le="4e-06"} 1`,
		`chancery_wait_seconds_count{api="Produce"} 1`,
		"go_goroutines", "process_resident_memory_bytes",
	} {
		if !strings.Contains(body, want) {
			t.Errorf("metrics have no %q", want)
		}
	}
	if err := a.Stop(t.Context()); err != nil {
		t.Error(err)
	}
	select {
	case err := <-a.Failed():
		t.Error("a stop is no failure:", err)
	default:
	}
	if err := metrics.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}
