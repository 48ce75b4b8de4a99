package server

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// apiMetrics counts the requests of one API.
type apiMetrics struct {
	name     string
	requests atomic.Int64
	errors   atomic.Int64
	codes    telemetry.Vec[errcode.Code, atomic.Int64]
	queue    *telemetry.Histogram
	wait     *telemetry.Histogram
	service  *telemetry.Histogram
	send     *telemetry.Histogram
	total    *telemetry.Histogram
}

// observe counts n requests like x whose responses have been written.
func (m *apiMetrics) observe(x *exchange, now time.Time, n int64) {
	m.requests.Add(n)
	if x.err != nil {
		m.errors.Add(n)
	}
	m.queue.ObserveN(x.begun.Sub(x.req.Arrived), n)
	m.wait.ObserveN(x.req.Waited, n)
	m.service.ObserveN(x.ended.Sub(x.begun)-x.req.Waited, n)
	m.send.ObserveN(now.Sub(x.ended), n)
	m.total.ObserveN(now.Sub(x.req.Arrived), n)
}

// countErrors counts the error codes of a response, as Kafka does: once for each partition or other entry that has one.
func (m *apiMetrics) countErrors(x *exchange) {
	body := x.message.B[x.req.ResponseBodyAt():]
	x.api.VisitErrors(x.req.Version, body, !x.message.Plain(), func(code errcode.Code) {
		// In DescribeCluster, that code is a report's way to say that a feature is off, such as recovery points. No client has failed.
		if code != errcode.PolicyViolation || kmsg.Key(x.req.Key) != kmsg.DescribeCluster {
			m.codes.Of(code).Add(1)
		}
	})
}

// metrics is everything that a server counts.
type metrics struct {
	stalled  atomic.Int64
	apis     map[int16]*apiMetrics
	inFlight atomic.Int64
	received atomic.Int64
	sent     atomic.Int64
}

func newMetrics(apis []handler.API) *metrics {
	m := &metrics{apis: make(map[int16]*apiMetrics, len(apis))}
	// The stages would make up most of a scrape, so they have only every other bucket of the total, from 16 µs to 4 s.
	var bounds []time.Duration
	for b := 16 * time.Microsecond; b < 5*time.Second; b *= 4 {
		bounds = append(bounds, b)
	}
	stage := func() *telemetry.Histogram { return telemetry.NewHistogram(bounds...) }
	for _, a := range apis {
		m.apis[a.Key] = &apiMetrics{name: a.Name, queue: stage(), wait: stage(), service: stage(), send: stage(), total: telemetry.NewHistogram()}
	}
	return m
}

func (m *metrics) api(key int16) *apiMetrics { return m.apis[key] }

// Collect reports the server's metrics.
func (s *Server) Collect(to *telemetry.Scrape) {
	m := s.metrics
	for _, a := range m.apis {
		if a.requests.Load() == 0 {
			continue
		}
		to.Counter("chancery_gateway_requests_total", "Requests answered.", a.requests.Load(), "api", a.name)
		to.Counter("chancery_gateway_request_errors_total", "Requests that closed their connection.", a.errors.Load(), "api", a.name)
		for code, n := range a.codes.All() {
			to.Counter("chancery_gateway_response_errors_total", "Error codes in responses, counted for each partition or other entry.",
				n.Load(), "api", a.name, "error", code.Name())
		}
		to.Histogram("chancery_gateway_request_queue_seconds", "From the complete request to the start of its work.", a.queue, "api", a.name)
		to.Histogram("chancery_gateway_request_wait_seconds", "Waiting for data, acknowledgements and other services.", a.wait, "api", a.name)
		to.Histogram("chancery_gateway_request_service_seconds", "The gateway's own work on a request.", a.service, "api", a.name)
		to.Histogram("chancery_gateway_request_send_seconds", "From the finished response until it is written.", a.send, "api", a.name)
		to.Histogram("chancery_gateway_request_seconds", "From the complete request until its response is written.", a.total, "api", a.name)
	}
	for name, l := range s.deps.Listeners.Stats() {
		to.Gauge("chancery_gateway_connections", "Open connections.", l.Open.Load(), "listener", name)
		to.Counter("chancery_gateway_connections_accepted_total", "Connections accepted.", l.Accepted.Load(), "listener", name)
		to.Counter("chancery_gateway_connections_delayed_total", "Times that a connection limit has paused accepting.", l.Delayed.Load(), "listener", name)
		to.Counter("chancery_gateway_connections_refused_total", "Connections refused by a limit.", l.Refused.Load(), "listener", name)
		to.Counter("chancery_gateway_successful_authentication_total", "Connections that completed PROXY, TLS and SASL.", l.Authentications.Load(), "listener", name)
		to.Counter("chancery_gateway_failed_authentication_total", "Connections that failed or timed out in PROXY, TLS or SASL.", l.FailedAuthentications.Load(), "listener", name)
		to.Counter("chancery_gateway_successful_reauthentication_total", "SASL sessions renewed.", l.Reauthentications.Load(), "listener", name)
		to.Counter("chancery_gateway_failed_reauthentication_total", "SASL re-authentications that failed.", l.FailedReauthentications.Load(), "listener", name)
		to.Counter("chancery_gateway_expired_connections_killed_total", "Connections closed for a request after their session expired.", l.ExpiredSessions.Load(), "listener", name)
	}
	to.Gauge("chancery_gateway_requests_in_flight", "Requests started and not yet answered.", m.inFlight.Load())
	used := s.memory.Stats()
	to.Gauge("chancery_gateway_request_memory_bytes", "Memory charged to requests that are being read or handled.", used.RequestBytes)
	to.Gauge("chancery_gateway_work_memory_bytes", "Memory charged for decoding requests and building their responses.", used.WorkBytes)
	to.Counter("chancery_gateway_requests_refused_for_memory_total", "Requests that needed too much memory, or waited too long for it.",
		s.deps.Handlers.Refusals())
	to.Gauge("chancery_gateway_response_memory_bytes", "Memory held by responses that are not sent yet.", used.ResponseBytes)
	to.Gauge("chancery_gateway_spreading", "1 while aged connections are closed so that another gateway gets its share.", telemetry.OneIf(s.spreading.isOn.Load()))
	to.Gauge("chancery_gateway_connections_waiting_for_memory", "Connections whose next request is waiting for memory.", used.WaitingConnections)
	to.Counter("chancery_gateway_stalled_connections_closed_total", "Stalled connections closed to free memory for others.", m.stalled.Load())
	to.Counter("chancery_gateway_received_bytes_total", "Bytes received from clients.", m.received.Load())
	to.Counter("chancery_gateway_sent_bytes_total", "Bytes sent to clients.", m.sent.Load())
}
