package main

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
)

const pageHead = `# Alerts and runbooks

<!-- generated from deploy/monitoring by make docs -->

Each alert carries its first step as an annotation. Take that step, and then follow the runbook, which the command
` + "`chancery runbook ALERT`" + ` prints.

A critical alert means that clients are failing or soon will, so it should page someone. A warning can wait for working hours. An alert fires
once its condition has held for the time in the column "for". The expressions are in [alerts.yaml](../../deploy/helm/chancery/files/alerts.yaml),
and [monitoring](../production/monitoring.md#alerts-and-dashboard) says how to install them.
`

// page returns the index from alerts to runbooks.
func page() string {
	var b strings.Builder
	b.WriteString(pageHead)
	for _, section := range sections() {
		if !slices.ContainsFunc(section.signals, func(s signal) bool { return len(s.alerts) > 0 }) {
			continue
		}
		fmt.Fprintf(&b, "\n## %s\n\n| alert | severity | for | meaning | runbook |\n|---|---|---|---|---|\n", section.title)
		for _, s := range section.signals {
			for _, a := range s.alerts {
				fmt.Fprintf(&b, "| %s | %s | %s | %s | %s |\n",
					a.fullName(), a.severity, a.pending, placeholder.ReplaceAllString(a.summary, "*$1*"), links(a.runbooks))
			}
		}
	}
	return b.String()
}

func links(targets []string) string {
	var all []string
	for _, target := range targets {
		file, anchor, _ := strings.Cut(target, "#")
		title := cmp.Or(anchor, strings.TrimSuffix(path.Base(file), ".md"))
		all = append(all, fmt.Sprintf("[%s](../%s)", strings.ReplaceAll(title, "-", " "), target))
	}
	return strings.Join(all, ", ")
}
