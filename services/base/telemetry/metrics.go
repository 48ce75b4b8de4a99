package telemetry

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/otlptranslator"
	otelprometheus "go.opentelemetry.io/otel/exporters/prometheus"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

// Metrics is the set of collectors of one process.
type Metrics struct {
	registry *prometheus.Registry
	// provider hides the SDK's type, whose generics would be compiled again in every package that uses a Metrics.
	provider  interface{ Shutdown(context.Context) error }
	exemplars atomic.Bool

	// mu is read-locked during a scrape, so that a collector never runs after it was unregistered.
	mu         sync.RWMutex
	collectors []*func(*Scrape)
}

// NewMetrics returns a set that already holds the metrics of the Go runtime and of the process.
func NewMetrics() (*Metrics, error) {
	m := &Metrics{registry: prometheus.NewRegistry()}
	exporter, err := otelprometheus.New(
		otelprometheus.WithRegisterer(m.registry),
		otelprometheus.WithProducer(m),
		otelprometheus.WithoutScopeInfo(),
		otelprometheus.WithoutTargetInfo(),
		otelprometheus.WithTranslationStrategy(otlptranslator.UnderscoreEscapingWithoutSuffixes))
	if err != nil {
		return nil, fmt.Errorf("metrics exporter: %w", err)
	}
	schedulerLatency := collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile(`^/sched/latencies:seconds$`)}
	for _, c := range []prometheus.Collector{
		collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(schedulerLatency)),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	} {
		if err := m.registry.Register(c); err != nil {
			return nil, fmt.Errorf("runtime metrics: %w", err)
		}
	}
	m.provider = sdkmetric.NewMeterProvider(sdkmetric.WithReader(exporter))
	return m, nil
}

// Register has collect called at every scrape, from any goroutine, until unregister returns. On a nil set it does nothing.
func (m *Metrics) Register(collect func(*Scrape)) (unregister func()) {
	if m == nil {
		return func() {}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.collectors = append(m.collectors, &collect)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.collectors = slices.DeleteFunc(m.collectors, func(c *func(*Scrape)) bool { return c == &collect })
	}
}

// Scrape runs all collectors.
func (m *Metrics) Scrape() *Scrape {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := new(Scrape)
	for _, collect := range m.collectors {
		(*collect)(s)
	}
	return s
}

// Produce implements OpenTelemetry's metric.Producer, through which exporters read the set.
func (m *Metrics) Produce(context.Context) ([]metricdata.ScopeMetrics, error) {
	return []metricdata.ScopeMetrics{{Metrics: m.Scrape().export()}}, nil
}

// Handler serves the metrics in Prometheus's text format. One bad series does not hide the others; it is counted in
// promhttp_metric_handler_errors_total.
func (m *Metrics) Handler() http.Handler {
	return m.handlerFor(m.registry)
}

// HandlerWithout serves the series that have none of some labels.
func (m *Metrics) HandlerWithout(labels []string) http.Handler {
	named := func(series *dto.Metric) bool {
		return slices.ContainsFunc(series.GetLabel(), func(l *dto.LabelPair) bool {
			return l.GetValue() != "" && slices.Contains(labels, l.GetName())
		})
	}
	return m.handlerFor(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := m.registry.Gather()
		for _, f := range families {
			f.Metric = slices.DeleteFunc(f.Metric, named)
		}
		return slices.DeleteFunc(families, func(f *dto.MetricFamily) bool { return len(f.Metric) == 0 }), err
	}))
}

// EnableExemplars offers scrapers OpenMetrics, the text format that has exemplars. It is not the default because it spells whole
// bucket bounds differently, which starts new series in Prometheus 2. On a nil set it does nothing.
func (m *Metrics) EnableExemplars() {
	if m != nil {
		m.exemplars.Store(true)
	}
}

func (m *Metrics) handlerFor(g prometheus.Gatherer) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		options := promhttp.HandlerOpts{Registry: m.registry, ErrorHandling: promhttp.ContinueOnError, EnableOpenMetrics: m.exemplars.Load()}
		promhttp.HandlerFor(g, options).ServeHTTP(w, r)
	})
}

// Shutdown stops the exporter.
func (m *Metrics) Shutdown(ctx context.Context) error { return m.provider.Shutdown(ctx) }
