// Command monitoring generates the Prometheus rules, the Grafana dashboard and docs/reference/alerts.md from the table in signals.go,
// and the recording rules and docs/reference/kafka-metrics.md from that in kafka_names.go.
// `make docs` runs it in the repository's root.
package main

import (
	"fmt"
	"os"
)

func main() {
	if err := write(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1) //nolint:forbidigo // this is main
	}
}

// generate returns the contents of the files by path.
func generate() (map[string]string, error) {
	board, err := dashboard()
	return map[string]string{
		"deploy/helm/chancery/files/alerts.yaml":      rules(),
		"deploy/helm/chancery/files/dashboard.json":   board,
		"deploy/helm/chancery/files/kafka-names.yaml": recordingRules(),
		"docs/reference/kafka-metrics.md":             kafkaPage(),
		"docs/reference/alerts.md":                    page(),
	}, err
}

func write() error {
	files, err := generate()
	if err != nil {
		return err
	}
	for path, text := range files {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}
