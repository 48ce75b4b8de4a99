package segmentstore

import (
	"errors"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// metrics is what a manager counts.
type metrics struct {
	ops         telemetry.Vec[string, opMetrics]
	crcFailures telemetry.Vec[string, atomic.Int64]
	topics      telemetry.Vec[topicOp, topicMetrics]
	// answered counts the requests that a store may bill.
	answered telemetry.Vec[useOp, atomic.Int64]

	racesWon, racesLost atomic.Int64
}

// opMetrics counts one kind of request, such as "get".
type opMetrics struct {
	results                   telemetry.Vec[string, atomic.Int64]
	retries, throttles, bytes atomic.Int64
	firstByte, total          *telemetry.Histogram
}

type useOp struct {
	use objectstore.Use
	op  string
}

type topicOp struct{ topic, op string }

type topicMetrics struct{ bytes, requests atomic.Int64 }

func newMetrics() *metrics {
	var bounds []time.Duration
	for _, ms := range []float64{1, 2.5, 5, 10, 20, 35, 50, 75, 100, 150, 250, 500, 1000, 2500, 5000, 10000, 30000, 60000} {
		bounds = append(bounds, time.Duration(ms*float64(time.Millisecond)))
	}
	m := new(metrics)
	m.ops.New = func() *opMetrics {
		return &opMetrics{firstByte: telemetry.NewHistogram(bounds...), total: telemetry.NewHistogram(bounds...)}
	}
	return m
}

func (m *metrics) requested(use objectstore.Use, op string, err error, took time.Duration) {
	result := "ok"
	if err != nil {
		result = objectstore.KindName(err)
	}
	if !errors.Is(err, objectstore.ErrTransient) && !errors.Is(err, objectstore.ErrThrottled) {
		m.answered.Of(useOp{use, op}).Add(1)
	}
	o := m.ops.Of(op)
	o.results.Of(result).Add(1)
	o.total.Observe(took)
	if errors.Is(err, objectstore.ErrThrottled) {
		o.throttles.Add(1)
	}
}

func (m *metrics) chargeTopic(topic, op string, bytes, requests int64) {
	t := m.topics.Of(topicOp{topic, op})
	t.bytes.Add(bytes)
	t.requests.Add(requests)
}

// KeepTopics drops the counters of topics that are no longer wanted.
func (m *Manager) KeepTopics(wanted func(topic string) bool) {
	m.metrics.topics.Keep(func(of topicOp) bool { return wanted(of.topic) })
}

// Traffic is part of objectstore.Monitor.
func (m *Manager) Traffic() (t objectstore.Traffic) {
	for op, o := range m.metrics.ops.All() {
		if op == "get" {
			t.ReadBytes += o.bytes.Load()
		} else {
			t.UploadBytes += o.bytes.Load()
		}
		for result, n := range o.results.All() {
			t.Requests += n.Load()
			if result != "ok" && result != objectstore.KindName(objectstore.ErrNotFound) {
				t.Failures += n.Load()
			}
		}
	}
	return t
}

func (m *Manager) collect(to *telemetry.Scrape) {
	to.Gauge("chancery_objectstore_request_limit", "Requests that may be in flight.", m.gate.bound())
	to.Gauge("chancery_objectstore_unavailable", "1 while the object store is unreachable, refuses the credentials or lacks the bucket.", telemetry.OneIf(m.Unavailable() != nil))
	to.Gauge("chancery_objectstore_unencrypted", "1 while no records are uploaded, because the store ignores rsm.config.sse.", telemetry.OneIf(m.Unencrypted() != nil))
	for op, o := range m.metrics.ops.All() {
		for result, n := range o.results.All() {
			to.Counter("chancery_objectstore_requests_total", "Requests to the object store.", n.Load(), "op", op, "result", result)
		}
		to.Counter("chancery_objectstore_retries_total", "Requests retried.", o.retries.Load(), "op", op)
		to.Counter("chancery_objectstore_throttles_total", "Requests that the store throttled.", o.throttles.Load(), "op", op)
		to.Counter("chancery_objectstore_bytes_total", "Bytes of accepted uploads and of response bodies.", o.bytes.Load(), "op", op)
		to.Histogram("chancery_objectstore_first_byte_seconds", "Time to the first byte of the response.", o.firstByte, "op", op)
		to.Histogram("chancery_objectstore_request_seconds", "Duration of a request.", o.total, "op", op)
	}
	for result, n := range map[string]int64{"won": m.metrics.racesWon.Load(), "lost": m.metrics.racesLost.Load()} {
		to.Counter("chancery_objectstore_races_total", "Second requests sent because a read trickled, by whether they were faster.", n, "result", result)
	}
	for where, n := range m.metrics.crcFailures.All() {
		to.Counter("chancery_objectstore_crc_failures_total", "Checksum mismatches.", n.Load(), "where", where)
	}
	for of, n := range m.metrics.answered.All() {
		if price := m.config.price(of.op); price > 0 {
			to.FloatCounter("chancery_objectstore_cost_dollars_total", "Cost of all requests, by their use: segments, points, claims, relay or relay_sweep.",
				price*float64(n.Load()), "op", of.op, "use", string(of.use))
		}
	}
	for of, t := range m.metrics.topics.All() {
		to.Counter("chancery_objectstore_topic_bytes_total", "Bytes copied and read.", t.bytes.Load(), "op", of.op, "topic", of.topic)
		to.Counter("chancery_objectstore_topic_requests_total", "Requests that copied and read.",
			t.requests.Load(), "op", of.op, "topic", of.topic)
		if price := m.config.price(of.op); price > 0 {
			to.FloatCounter("chancery_objectstore_topic_cost_dollars_total", "Cost of the requests that copied and read.",
				price*float64(t.requests.Load()), "op", of.op, "topic", of.topic)
		}
	}
}

// price returns what a request costs. Amazon bills listings and the steps of an upload like a PUT, and deletions not at all.
func (c *Config) price(op string) float64 {
	switch op {
	case "get", "head":
		return c.GetDollars
	case "delete", "abort_upload":
		return 0
	}
	return c.PutDollars
}
