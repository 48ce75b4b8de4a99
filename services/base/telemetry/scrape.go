package telemetry

import (
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

// Scrape receives the current values of metrics. One call of Counter, Gauge or Histogram is a metric's whole definition.
//
// The name is exactly what /metrics shows. Labels are pairs of name and value. Write name, help and label names as string
// literals: docs/reference/metrics.md is generated from them.
type Scrape struct {
	families map[string]*family
}

// family holds the series that share a name.
type family struct {
	help       string
	counter    bool
	points     []metricdata.DataPoint[float64]
	histograms []metricdata.HistogramDataPoint[float64]
}

// Counter reports a value that only grows. Its name ends in _total.
func (s *Scrape) Counter(name, help string, value int64, labels ...string) {
	s.FloatCounter(name, help, float64(value), labels...)
}

// FloatCounter is Counter for fractions, such as seconds.
func (s *Scrape) FloatCounter(name, help string, value float64, labels ...string) {
	s.FloatGauge(name, help, value, labels...)
	s.families[name].counter = true
}

// Gauge reports a value that goes up and down.
func (s *Scrape) Gauge(name, help string, value int64, labels ...string) {
	s.FloatGauge(name, help, float64(value), labels...)
}

// FloatGauge is Gauge for fractions.
func (s *Scrape) FloatGauge(name, help string, value float64, labels ...string) {
	f := s.family(name, help)
	f.points = append(f.points, metricdata.DataPoint[float64]{Attributes: attributes(labels), Value: value})
}

// Histogram reports a distribution. One without observations is left out, since it would be dozens of empty series.
func (s *Scrape) Histogram(name, help string, h *Histogram, labels ...string) {
	if point := h.snapshot(); point.Count > 0 {
		point.Attributes = attributes(labels)
		f := s.family(name, help)
		f.histograms = append(f.histograms, point)
	}
}

// Sum adds up all series of a counter or gauge; ok is false if there is none.
func (s *Scrape) Sum(name string) (sum float64, ok bool) {
	f := s.families[name]
	if f == nil {
		return 0, false
	}
	for _, p := range f.points {
		sum += p.Value
	}
	return sum, true
}

// OneIf returns the value of a gauge that answers yes or no.
func OneIf(yes bool) int64 {
	if yes {
		return 1
	}
	return 0
}

func (s *Scrape) family(name, help string) *family {
	if s.families == nil {
		s.families = map[string]*family{}
	}
	if s.families[name] == nil {
		s.families[name] = &family{help: help}
	}
	return s.families[name]
}

func attributes(labels []string) attribute.Set {
	pairs := make([]attribute.KeyValue, len(labels)/2)
	for i := range pairs {
		// Clients choose names, and Prometheus rejects a series with invalid UTF-8.
		pairs[i] = attribute.String(labels[2*i], strings.ToValidUTF8(labels[2*i+1], "\uFFFD"))
	}
	return attribute.NewSet(pairs...)
}

func (s *Scrape) export() []metricdata.Metrics {
	out := make([]metricdata.Metrics, 0, len(s.families))
	for name, f := range s.families {
		m := metricdata.Metrics{Name: name, Description: f.help}
		switch {
		case f.histograms != nil:
			m.Data = metricdata.Histogram[float64]{DataPoints: f.histograms, Temporality: metricdata.CumulativeTemporality}
		case f.counter:
			m.Data = metricdata.Sum[float64]{DataPoints: f.points, Temporality: metricdata.CumulativeTemporality, IsMonotonic: true}
		default:
			m.Data = metricdata.Gauge[float64]{DataPoints: f.points}
		}
		out = append(out, m)
	}
	return out
}
