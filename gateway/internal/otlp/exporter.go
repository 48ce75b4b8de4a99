// Package otlp sends encoded telemetry to an OpenTelemetry collector, as protobuf over HTTP.
//
// It owns the queue, batching and retries. It must never make a request wait: what does not fit is dropped and counted.
// OpenTelemetry's exporters are not used because they take the SDK's own types, and what we send was measured by other processes.
package otlp

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/telemetry"
)

const (
	maxQueueBytes = 16 << 20
	maxBatchBytes = 1 << 20
	linger        = 200 * time.Millisecond
	// maxResponseBytes bounds what is read of a response, and maxMessageBytes what is logged of it.
	maxResponseBytes = 64 << 10
	maxMessageBytes  = 512
	// flushTimeout is how long an unreachable collector may delay a shutdown.
	flushTimeout = 2 * time.Second
	warnInterval = time.Minute
)

var retryBackoff = backoff.Policy{Base: 250 * time.Millisecond, Max: 30 * time.Second}

// Exporter sends one signal. It is safe for concurrent use.
type Exporter struct {
	signal  Signal
	url     string
	headers http.Header
	gzip    bool
	client  *http.Client
	logger  *slog.Logger

	wake     chan struct{}
	stopping chan struct{}
	stop     func()
	// The times of the last warnings belong to the sending goroutine.
	warnedOfFailure, warnedOfRejection time.Time
	sent, dropped, rejected            atomic.Int64
	failures, rejectedPoints           atomic.Int64

	mu    sync.Mutex
	queue [][]byte
	bytes int
}

// Export queues an encoded TracesData or MetricsData, and takes ownership of it.
func (e *Exporter) Export(item []byte) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.bytes+len(item) > maxQueueBytes {
		e.dropped.Add(1)
		return
	}
	e.queue = append(e.queue, item)
	e.bytes += len(item)
	lifecycle.Wake(e.wake)
}

// Start begins sending.
func (e *Exporter) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { e.run(ctx) })
	e.stop = sync.OnceFunc(func() {
		close(e.stopping)
		defer cancel()
		defer time.AfterFunc(flushTimeout, cancel).Stop()
		running.Wait()
		e.client.CloseIdleConnections()
	})
}

// Stop sends what is queued, for at most flushTimeout.
func (e *Exporter) Stop() { e.stop() }

func (e *Exporter) run(ctx context.Context) {
	for last := false; !last; {
		select {
		case <-e.wake:
			_ = lifecycle.Sleep(ctx, linger) // If it is cut short, so is the delivery.
		case <-e.stopping:
			last = true
		}
		for full := true; full; {
			var batch [][]byte
			batch, full = e.take()
			if len(batch) > 0 {
				e.deliver(ctx, batch)
			}
		}
	}
}

// take dequeues a batch, and reports whether more is waiting.
func (e *Exporter) take() (batch [][]byte, more bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	size := 0
	for len(e.queue) > 0 && (size == 0 || size+len(e.queue[0]) <= maxBatchBytes) {
		size += len(e.queue[0])
		batch = append(batch, e.queue[0])
		e.queue[0] = nil
		e.queue = e.queue[1:]
	}
	e.bytes -= size
	return batch, len(e.queue) > 0
}

// deliver posts a batch until the collector accepts or rejects it.
func (e *Exporter) deliver(ctx context.Context, batch [][]byte) {
	// Concatenating protobuf messages merges their lists, and an export request has the same single field as the items.
	body := bytes.Join(batch, nil)
	if e.gzip {
		body = compress(body)
	}
	for attempt := 1; ; attempt++ {
		response, retryAfter, err := e.post(ctx, body)
		if err == nil {
			e.accepted(int64(len(batch)), response)
			return
		}
		e.failures.Add(1)
		e.warn(&e.warnedOfFailure, "cannot export telemetry; the endpoint must be a collector's OTLP/HTTP port", "error", err)
		if retryAfter == never {
			e.rejected.Add(int64(len(batch)))
			return
		}
		if lifecycle.Sleep(ctx, max(backoff.Jitter(retryBackoff.Delay(attempt)), retryAfter)) != nil {
			e.dropped.Add(int64(len(batch)))
			return
		}
	}
}

func compress(body []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(body) // Writes to a buffer cannot fail.
	w.Close()
	return out.Bytes()
}

// accepted counts a batch that got a success status. The response may still reject some of it, which must not be sent again.
func (e *Exporter) accepted(items int64, response []byte) {
	// The response for metrics has the same fields, and counts data points instead of spans.
	var parsed collectorpb.ExportTraceServiceResponse
	if proto.Unmarshal(response, &parsed) != nil {
		parsed.Reset()
	}
	points := max(0, parsed.GetPartialSuccess().GetRejectedSpans())
	message := Text(parsed.GetPartialSuccess().GetErrorMessage())
	// The collector does not say which items lost something, so count as many as may have.
	rejected := min(items, points)
	e.sent.Add(items - rejected)
	e.rejected.Add(rejected)
	e.rejectedPoints.Add(points)
	switch {
	case points > 0:
		e.failures.Add(1)
		e.warn(&e.warnedOfRejection, "the collector rejected part of the telemetry", "rejected", points, "message", message)
	case message != "":
		e.warn(&e.warnedOfRejection, "the collector accepted the telemetry with a warning", "message", message)
	}
}

// warn logs at most once in warnInterval.
func (e *Exporter) warn(last *time.Time, text string, args ...any) {
	if time.Since(*last) >= warnInterval {
		*last = time.Now()
		e.logger.With("signal", e.signal).Warn(text, args...)
	}
}

// never is the retry delay of a permanent failure.
const never time.Duration = -1

func (e *Exporter) post(ctx context.Context, body []byte) (response []byte, retryAfter time.Duration, _ error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url, bytes.NewReader(body))
	if err != nil {
		return nil, never, err
	}
	req.Header = e.headers
	resp, err := e.client.Do(req)
	if err != nil {
		return nil, 0, err
	}
	defer resp.Body.Close()
	response, _ = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)) // It only adds to the status.
	if resp.StatusCode/100 == 2 {
		return response, 0, nil
	}
	err = fmt.Errorf("%s answered %s: %q", e.url, resp.Status, response[:min(len(response), maxMessageBytes)])
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 8) // 0 if absent, and at most 255
		return nil, time.Duration(seconds) * time.Second, err
	}
	return nil, never, err
}

// Collect reports the exporter's metrics.
func (e *Exporter) Collect(to *telemetry.Scrape) {
	for result, n := range map[string]int64{"sent": e.sent.Load(), "dropped": e.dropped.Load(), "rejected": e.rejected.Load()} {
		to.Counter("chancery_gateway_otlp_items_total", "Traces and pushes of client metrics: sent, dropped from a full queue, or rejected by the collector in whole or in part.",
			n, "signal", string(e.signal), "result", result)
	}
	to.Counter("chancery_gateway_otlp_partly_rejected_total", "Data points and spans that the collector rejected from requests that it accepted.",
		e.rejectedPoints.Load(), "signal", string(e.signal))
	to.Counter("chancery_gateway_otlp_failures_total", "Requests to the collector that failed, or were partly rejected.", e.failures.Load(), "signal", string(e.signal))
}
