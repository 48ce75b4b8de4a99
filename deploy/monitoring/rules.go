package main

import (
	"fmt"
	"slices"
	"strings"
)

// Go's quoted strings are valid in YAML.
const ruleFormat = `      - alert: %s
        expr: %q
        for: %s
        labels:
          severity: %s
        annotations:
          summary: %q
          description: %q
          runbook: %q
`

// rules returns a Prometheus rule file.
func rules() string {
	var b strings.Builder
	b.WriteString("# Generated from deploy/monitoring by make docs.\ngroups:\n")
	for _, section := range sections() {
		if !slices.ContainsFunc(section.signals, func(s signal) bool { return len(s.alerts) > 0 }) {
			continue // Kubernetes refuses a PrometheusRule with an empty group.
		}
		fmt.Fprintf(&b, "  - name: chancery-%s\n    rules:\n", strings.ReplaceAll(strings.ToLower(section.title), " ", "-"))
		for _, s := range section.signals {
			for _, a := range s.alerts {
				summary := placeholder.ReplaceAllString(a.summary, "{{ $$labels.$1 }}")
				summary = strings.Replace(summary, " N ", " {{ $value | humanize }} ", 1)
				fmt.Fprintf(&b, ruleFormat, a.fullName(), s.expression(a), a.pending, a.severity, summary, a.action, "docs/"+a.runbooks[0])
			}
		}
	}
	return b.String()
}
