package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

type object = map[string]any

const (
	gridWidth    = 24
	panelHeight  = 7
	panelsPerRow = 3
	// chosenCluster matches the series of the cluster that the dashboard's variables select.
	chosenCluster = `namespace=~"$namespace", job="$job"`
)

func datasource() object { return object{"type": "prometheus", "uid": "${datasource}"} }

// dashboard returns Grafana's JSON model.
func dashboard() (string, error) {
	var panels []object
	y := 0
	place := func(p object, x, width, height int) {
		p["id"] = len(panels) + 1
		p["gridPos"] = object{"x": x, "y": y, "w": width, "h": height}
		panels = append(panels, p)
	}
	for _, section := range sections() {
		place(object{"type": "row", "title": section.title, "collapsed": false, "panels": []object{}}, 0, gridWidth, 1)
		y++
		for row := range slices.Chunk(section.signals, panelsPerRow) {
			width := gridWidth / len(row)
			for i, s := range row {
				place(s.panel(), i*width, width, panelHeight)
			}
			y += panelHeight
		}
	}
	text, err := json.MarshalIndent(object{
		"uid": "chancery", "title": "Chancery", "tags": []string{"chancery", "kafka"}, "schemaVersion": 39, "graphTooltip": 1,
		"refresh": "1m", "time": object{"from": "now-3h", "to": "now"}, "templating": object{"list": variables()}, "panels": panels,
	}, "", "  ")
	return string(text) + "\n", err
}

func variables() []object {
	const onTimeRangeChange = 2
	return []object{
		{"name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus"},
		// Outside Kubernetes there is no namespace, which only "All" matches.
		{"name": "namespace", "label": "Namespace", "type": "query", "datasource": datasource(), "refresh": onTimeRangeChange,
			"query": "label_values(chancery_build_info, namespace)", "includeAll": true, "allValue": ".*"},
		{"name": "job", "label": "Cluster", "type": "query", "datasource": datasource(), "refresh": onTimeRangeChange,
			"query": `label_values(chancery_build_info{namespace=~"$namespace"}, job)`},
	}
}

func (s signal) panel() object {
	var legend, description []string
	for label := range strings.FieldsSeq(s.legend) {
		legend = append(legend, "{{"+label+"}}")
	}
	for _, a := range s.alerts {
		description = append(description, fmt.Sprintf("**%s**: %s %s", a.fullName(), placeholder.ReplaceAllString(a.summary, "*$1*"), a.action))
	}
	return object{
		"type": "timeseries", "title": s.title, "description": strings.Join(description, "\n\n"), "datasource": datasource(),
		"fieldConfig": object{"defaults": object{"unit": s.unit, "min": 0}, "overrides": []object{}},
		"targets": []object{{
			"refId": "A", "expr": s.panelQuery(), "legendFormat": cmp.Or(strings.Join(legend, " "), s.title),
			"exemplar": strings.Contains(s.query, "_bucket"),
		}},
	}
}

func (s signal) panelQuery() string {
	return selector.ReplaceAllStringFunc(expand(s.query), func(text string) string {
		if name, matchers, ok := strings.Cut(text, "{"); ok {
			return name + "{" + chosenCluster + ", " + matchers
		}
		return text + "{" + chosenCluster + "}"
	})
}
