package trace

import (
	"crypto/rand"
	"strconv"
	"time"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"chancery.example/chancery.git/gateway/internal/otlp"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/base/telemetry"
)

// Request is a request whose response has been written.
type Request struct {
	API, ClusterID string
	Reason         Reason
	// Attributes are pairs of name and value.
	Attributes                     []string
	Arrived, Begun, Ended, Written time.Time
	// Err is why the request closed its connection.
	Err error
}

// Export builds the spans of a chosen trace, queues them, and returns the root.
func (tr *Tracer) Export(t *Trace, r Request) telemetry.SpanRef {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := builder{request: r, traceID: randomID(16)}
	gateway := b.process("gateway", tr.gatewayID)
	root := b.span(gateway, nil, r.API, r.Arrived, r.Written.Sub(r.Arrived))
	root.Kind = tracepb.Span_SPAN_KIND_SERVER
	root.Status = statusOf(r.Err)
	root.Attributes = append(otlp.Attributes(r.Attributes...), otlp.Attributes("chancery.trace.reason", string(r.Reason))...)
	if t.omitted > 0 {
		root.Attributes = append(root.Attributes, otlp.Attributes("chancery.omitted_calls", strconv.Itoa(t.omitted))...)
	}
	b.span(gateway, root, "queue", r.Arrived, r.Begun.Sub(r.Arrived))
	for i := range t.calls {
		b.call(gateway, root, &t.calls[i])
	}
	b.span(gateway, root, "send", r.Ended, r.Written.Sub(r.Ended))
	data, _ := proto.Marshal(&b.data) // Only invalid UTF-8 could fail, and otlp.Text has replaced it.
	tr.export(data)
	return telemetry.SpanRef{TraceID: root.TraceId, SpanID: root.SpanId}
}

type builder struct {
	request Request
	traceID []byte
	data    tracepb.TracesData
}

func (s Service) name() string { return "chancery-" + string(s) }

// process begins the spans of one process.
func (b *builder) process(service Service, id int32) *tracepb.ScopeSpans {
	scope := &tracepb.ScopeSpans{Scope: &commonpb.InstrumentationScope{Name: "chancery"}}
	b.data.ResourceSpans = append(b.data.ResourceSpans, &tracepb.ResourceSpans{
		Resource: &resourcepb.Resource{Attributes: otlp.Attributes(
			"service.name", service.name(), "service.instance.id", strconv.Itoa(int(id)), "chancery.cluster.id", b.request.ClusterID)},
		ScopeSpans: []*tracepb.ScopeSpans{scope},
	})
	return scope
}

func (b *builder) span(in *tracepb.ScopeSpans, parent *tracepb.Span, name string, start time.Time, took time.Duration) *tracepb.Span {
	// Offsets from the arrival use the monotonic clock, so spans nest even if the wall clock steps.
	startNs := b.request.Arrived.UnixNano() + int64(start.Sub(b.request.Arrived))
	s := &tracepb.Span{
		TraceId: b.traceID, SpanId: randomID(8), ParentSpanId: parent.GetSpanId(), Name: name, Kind: tracepb.Span_SPAN_KIND_INTERNAL,
		StartTimeUnixNano: uint64(startNs), EndTimeUnixNano: uint64(startNs + int64(took)),
	}
	in.Spans = append(in.Spans, s)
	return s
}

// call adds the gateway's side of a call and, if it was timed, the receiver's.
func (b *builder) call(gateway *tracepb.ScopeSpans, root *tracepb.Span, c *Call) {
	client := b.span(gateway, root, "call "+string(c.Service), c.began, c.took)
	client.Kind = tracepb.Span_SPAN_KIND_CLIENT
	client.Status = statusOf(c.Err)
	client.Attributes = c.attributes()
	timing := c.timing()
	if timing == nil {
		return
	}
	var total time.Duration
	for _, stage := range timing.GetStages() {
		total += time.Duration(stage.GetDurationNs())
	}
	// Clocks differ between hosts, so only durations travel. The rest of the call is split evenly between the two directions.
	at := c.began.Add(max(c.took-total, 0) / 2)
	receiver := b.process(c.Service, timing.GetInstanceId())
	server := b.span(receiver, client, b.request.API, at, total)
	server.Kind = tracepb.Span_SPAN_KIND_SERVER
	for _, stage := range timing.GetStages() {
		took := time.Duration(stage.GetDurationNs())
		b.span(receiver, server, stage.GetName(), at, took)
		at = at.Add(took)
	}
}

func (c *Call) attributes() []*commonpb.KeyValue {
	pairs := []string{"peer.service", c.Service.name()}
	if c.Service == Storage {
		pairs = append(pairs, "chancery.node.id", strconv.Itoa(int(c.Node)))
	}
	if c.Topic != "" {
		pairs = append(pairs, "messaging.destination.name", c.Topic, "messaging.destination.partition.id", strconv.Itoa(int(c.Partition)))
	}
	return otlp.Attributes(pairs...)
}

func (c *Call) timing() *commonv1.Timing {
	if c.Append.TotalUs() == 0 {
		return c.Timing
	}
	stage := func(name string, us uint32) *commonv1.Stage {
		return &commonv1.Stage{Name: name, DurationNs: int64(us) * int64(time.Microsecond)}
	}
	return &commonv1.Timing{InstanceId: c.Node, Stages: []*commonv1.Stage{
		stage("queue", c.Append.QueueUs), stage("write", c.Append.WriteUs), stage("replicate", c.Append.ReplicateUs),
	}}
}

func statusOf(err error) *tracepb.Status {
	if err == nil {
		return nil
	}
	return &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR, Message: otlp.Text(err.Error())}
}

func randomID(size int) []byte {
	id := make([]byte, size)
	_, _ = rand.Read(id) // It never fails.
	return id
}
