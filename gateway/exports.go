package gateway

import (
	"slices"

	"chancery.example/chancery.git/gateway/internal/clientmetrics"
	"chancery.example/chancery.git/gateway/internal/otlp"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/kafka/configdef"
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
		e.tracer = trace.New(node, id, deps.Now, traces.Export)
		e.exporters = append(e.exporters, traces)
		deps.Metrics.EnableExemplars()
	}
	metrics, err := otlp.New(node, otlp.Metrics, deps.Logger)
	export := clientmetrics.LogTo(deps.Logger)
	if metrics != nil {
		export = metrics.Export
		e.exporters = append(e.exporters, metrics)
	}
	if metrics != nil || traces == nil && hasCustomReporter(node) {
		e.clientMetrics = clientmetrics.New(clientmetrics.Config{
			GatewayID: id, MaxBytes: int32(configdef.TelemetryMaxBytes.Of(node)), Export: export, Logger: deps.Logger,
		})
	}
	return e, err
}

// hasCustomReporter reports whether the settings name a plug-in, which is how Kafka turns client metrics on.
func hasCustomReporter(node *configdef.Node) bool {
	return slices.ContainsFunc(configdef.MetricReporters.Of(node), func(class string) bool { return class != "org.apache.kafka.common.metrics.JmxReporter" })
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
