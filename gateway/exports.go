package gateway

import (
	"chancery.example/chancery.git/gateway/internal/clientmetrics"
	"chancery.example/chancery.git/gateway/internal/otlp"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/lib/telemetry"
)

// exports is what a gateway sends to an OpenTelemetry collector. The parts that are turned off are nil.
type exports struct {
	tracer        *trace.Tracer
	clientMetrics *clientmetrics.Receiver
	exporters     []*otlp.Exporter
}

func newExports(id int32, node *configdef.Node, deps Deps) (e exports, _ error) {
	traces, err := otlp.New(node, otlp.Traces, deps.Logger)
	if err != nil {
		return e, err
	}
	if traces != nil {
		e.tracer, e.exporters = trace.New(node, id, deps.Now, traces.Export), append(e.exporters, traces)
		deps.Metrics.EnableExemplars()
	}
	metrics, err := otlp.New(node, otlp.Metrics, deps.Logger)
	if metrics != nil {
		e.exporters = append(e.exporters, metrics)
		e.clientMetrics = clientmetrics.New(clientmetrics.Config{
			GatewayID: id, MaxBytes: int32(node.Int("telemetry.max.bytes")), Export: metrics.Export, Logger: deps.Logger,
		})
	}
	return e, err
}

func (e exports) start() {
	for _, x := range e.exporters {
		x.Start()
	}
}

func (e exports) stop() {
	for _, x := range e.exporters {
		x.Stop()
	}
}

func (e exports) collect(to *telemetry.Scrape) {
	for _, x := range e.exporters {
		x.Collect(to)
	}
	if e.tracer != nil {
		e.tracer.Collect(to)
	}
	if e.clientMetrics != nil {
		e.clientMetrics.Collect(to)
	}
}
