package telemetry

import (
	"io"
	"maps"
	"slices"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// TextType is the content type of Scrape.WriteText.
const TextType = "text/plain; version=0.0.4; charset=utf-8"

// WriteText writes the counters and gauges in Prometheus's text format, for a scrape that is not the process's own.
func (s *Scrape) WriteText(w io.Writer) error {
	for _, name := range slices.Sorted(maps.Keys(s.families)) {
		f := s.families[name]
		out := &dto.MetricFamily{Name: &name, Help: &f.help, Type: dto.MetricType_GAUGE.Enum()}
		if f.counter {
			out.Type = dto.MetricType_COUNTER.Enum()
		}
		for _, p := range f.points {
			metric := &dto.Metric{Gauge: &dto.Gauge{Value: &p.Value}, Counter: &dto.Counter{Value: &p.Value}} // The type selects one.
			for _, l := range p.Attributes.ToSlice() {
				metric.Label = append(metric.Label, &dto.LabelPair{Name: new(string(l.Key)), Value: new(l.Value.AsString())})
			}
			out.Metric = append(out.Metric, metric)
		}
		if _, err := expfmt.MetricFamilyToText(w, out); err != nil {
			return err
		}
	}
	return nil
}
