package telemetry

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// TextType is the content type of Scrape.Text.
const TextType = "text/plain; version=0.0.4; charset=utf-8"

var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// Text returns the counters and gauges in Prometheus's text format, for a scrape that is not the process's own.
func (s *Scrape) Text() (text []byte) {
	for _, name := range slices.Sorted(maps.Keys(s.families)) {
		f := s.families[name]
		kind := "gauge"
		if f.counter {
			kind = "counter"
		}
		text = fmt.Appendf(text, "# HELP %s %s\n# TYPE %[1]s %[3]s\n", name, f.help, kind)
		for _, p := range f.points {
			var labels []string
			for _, l := range p.Attributes.ToSlice() {
				labels = append(labels, string(l.Key)+`="`+labelEscapes.Replace(l.Value.AsString())+`"`)
			}
			text = append(text, name...)
			if labels != nil {
				text = fmt.Appendf(text, "{%s}", strings.Join(labels, ","))
			}
			text = fmt.Appendf(text, " %s\n", strconv.FormatFloat(p.Value, 'f', -1, 64))
		}
	}
	return text
}
