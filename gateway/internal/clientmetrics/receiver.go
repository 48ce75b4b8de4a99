// Package clientmetrics tells clients which of their metrics are wanted, and forwards what they push (KIP-714).
//
// It owns the matching of subscriptions and the pacing of pushes. It must never keep what another gateway would need: a
// subscription's id follows from the metadata and the client, so a client may subscribe at one gateway and push to the next.
package clientmetrics

import (
	"cmp"
	"log/slog"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// maxInstances bounds the client instances remembered for a connection. Without a proxy there is one.
	maxInstances = 16
	// maxDecoding bounds the pushes that are decompressed and decoded at a time, of which a tenant or principal has one.
	maxDecoding = 2
)

// Config is what a Receiver needs.
type Config struct {
	GatewayID int32
	// MaxBytes is telemetry.max.bytes.
	MaxBytes int32
	// Export takes encoded MetricsData, and must not block.
	Export func([]byte)
	Logger *slog.Logger
}

// Receiver answers both APIs. It is safe for concurrent use.
type Receiver struct {
	config        Config
	subscriptions subscriptions
	codecs        *recordbatch.Codecs
	decoding      *ratelimit.Slots
	pushes        telemetry.Vec[errcode.Code, atomic.Int64]
	unreadable    atomic.Int64
}

// New returns a receiver.
func New(c Config) *Receiver {
	return &Receiver{config: c, codecs: recordbatch.NewCodecs(), decoding: ratelimit.NewSlots(maxDecoding, 1)}
}

// Conn is the state of one connection, whose requests must not overlap. Kafka also forgets an instance when it disconnects.
type Conn struct {
	instances []*instance
}

type instance struct {
	id             uuid.UUID
	subscriptionID int32
	// lastMs is the Unix time of the last request that was not too early.
	lastMs int64
	// mayPush lets the first push come early, since clients jitter it. maySubscribe follows an error that requires subscribing again.
	mayPush, maySubscribe bool
	terminated            bool
}

// instance returns the state of a client instance, which starts over when its subscription changes.
func (c *Conn) instance(id uuid.UUID, subscriptionID int32) *instance {
	for _, in := range c.instances {
		if in.id == id {
			if in.subscriptionID != subscriptionID {
				*in = instance{id: id, subscriptionID: subscriptionID}
			}
			return in
		}
	}
	if len(c.instances) == maxInstances {
		c.instances = slices.Delete(c.instances, 0, 1)
	}
	in := &instance{id: id, subscriptionID: subscriptionID}
	c.instances = append(c.instances, in)
	return in
}

// Subscribe answers GetTelemetrySubscriptions.
func (r *Receiver) Subscribe(now time.Time, img metadata.Reader, conn *Conn, c Client, q *kmsg.GetTelemetrySubscriptionsRequest) *kmsg.GetTelemetrySubscriptionsResponse {
	id := uuid.UUID(q.ClientInstanceID)
	resp := kmsg.NewPtrGetTelemetrySubscriptionsResponse()
	if id.IsZero() {
		id = uuid.Random()
	}
	want := r.subscriptions.of(img, c, id)
	in := conn.instance(id, want.id)
	if !in.maySubscribe && now.UnixMilli()-in.lastMs < int64(want.intervalMs) {
		resp.ErrorCode = int16(errcode.ThrottlingQuotaExceeded)
		return resp
	}
	in.lastMs = now.UnixMilli()
	in.mayPush = true
	in.maySubscribe = false
	resp.ClientInstanceID = id
	resp.SubscriptionID = want.id
	resp.RequestedMetrics = want.metrics
	resp.PushIntervalMillis = want.intervalMs
	resp.AcceptedCompressionTypes = []int8{int8(recordbatch.Zstd), int8(recordbatch.LZ4), int8(recordbatch.Gzip), int8(recordbatch.Snappy)}
	resp.TelemetryMaxBytes = r.config.MaxBytes
	resp.DeltaTemporality = true
	return resp
}

// Push answers PushTelemetry. A payload that cannot be forwarded is counted but not refused: Kafka's broker does not read it either,
// and INVALID_RECORD would turn the client's telemetry off until it restarts.
func (r *Receiver) Push(now time.Time, img metadata.Reader, conn *Conn, c Client, q *kmsg.PushTelemetryRequest) errcode.Code {
	code := r.admit(now, img, conn, c, q)
	r.pushes.Of(code).Add(1)
	if code != errcode.None || len(q.Metrics) == 0 {
		return code
	}
	labels := append(c.selectors(q.ClientInstanceID), "principal", c.Principal, "tenant", c.TenantName,
		"cluster_id", img.ClusterID(), "gateway_id", strconv.Itoa(int(r.config.GatewayID)),
		// Prometheus tells senders apart by these alone: they become the labels job and instance.
		"service.namespace", c.TenantName, "service.name", cmp.Or(c.ID, "kafka-client"), "service.instance.id", uuid.UUID(q.ClientInstanceID).String())
	if err := r.forward(q, cmp.Or(string(c.Tenant), c.Principal), labels); err != nil {
		// Log the 1st, 2nd, 4th, ... so that clients cannot flood the log.
		if n := r.unreadable.Add(1); n&(n-1) == 0 {
			r.config.Logger.Warn("dropping unreadable client metrics", "client_id", c.ID, "client", c.Address, "error", err, "so_far", n)
		}
	}
	return code
}

// admit makes Kafka's checks in Kafka's order.
func (r *Receiver) admit(now time.Time, img metadata.Reader, conn *Conn, c Client, q *kmsg.PushTelemetryRequest) errcode.Code {
	id := uuid.UUID(q.ClientInstanceID)
	if id.IsZero() || id == uuid.Metadata {
		return errcode.InvalidRequest
	}
	want := r.subscriptions.of(img, c, id)
	in := conn.instance(id, want.id)
	if in.terminated {
		return errcode.InvalidRequest
	}
	in.terminated = q.Terminating
	in.maySubscribe = false
	if !in.mayPush && !q.Terminating && now.UnixMilli()-in.lastMs < int64(want.intervalMs) {
		return errcode.ThrottlingQuotaExceeded
	}
	in.lastMs = now.UnixMilli()
	in.mayPush = false
	switch {
	case q.SubscriptionID != want.id:
		in.maySubscribe = true
		return errcode.UnknownSubscriptionId
	case q.CompressionType < 0 || q.CompressionType > int8(recordbatch.Zstd):
		in.maySubscribe = true
		return errcode.UnsupportedCompressionType
	case len(q.Metrics) > int(r.config.MaxBytes):
		return errcode.TelemetryTooLarge
	}
	return errcode.None
}

// Collect reports the receiver's metrics.
func (r *Receiver) Collect(to *telemetry.Scrape) {
	for code, n := range r.pushes.All() {
		to.Counter("chancery_gateway_client_metrics_pushes_total", "Pushes of client metrics, by the error in the response.", n.Load(), "error", code.Name())
	}
	to.Counter("chancery_gateway_client_metrics_unreadable_total", "Pushes dropped because they are not OTLP or too large once decoded.", r.unreadable.Load())
}
