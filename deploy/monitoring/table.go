package main

import (
	"regexp"
	"strings"
)

// section is a row of the dashboard and a group of rules.
type section struct {
	title   string
	signals []signal
}

// signal is a panel, and the alerts on what it shows.
type signal struct {
	title string
	// unit is Grafana's.
	unit string
	// query is PromQL in which CLUSTER stands for clusterLabels.
	query string
	// legend lists the labels that tell the series apart.
	legend string
	alerts []alert
}

// severity has the values that Alertmanager's usual routes expect.
type severity string

const (
	critical severity = "critical"
	warning  severity = "warning"
)

type alert struct {
	name     string
	severity severity
	// when follows the signal's query in the rule, and must hold for the duration pending.
	when, pending string
	// summary may name labels of the legend as {label}, and the query's value as N.
	summary string
	action  string
	// runbooks are pages under docs, the most likely first.
	runbooks []string
}

// clusterLabels tell clusters apart that share a Prometheus.
const clusterLabels = "namespace, job"

var (
	// selector matches a metric's name and its label matchers.
	selector    = regexp.MustCompile(`\b((?:chancery|remote|process)_\w+|up\b)(?:\{([^}]*)\})?`)
	placeholder = regexp.MustCompile(`\{(\w+)\}`)
)

func expand(query string) string { return strings.ReplaceAll(query, "CLUSTER", clusterLabels) }

func (s signal) expression(a alert) string { return expand("(" + s.query + ") " + a.when) }

func (a alert) fullName() string { return "Chancery" + a.name }
