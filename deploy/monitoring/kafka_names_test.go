//go:build promtool

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// startPrometheus runs a Prometheus with the recording rules, and returns its address.
func startPrometheus(t *testing.T, target string) string {
	dir := t.TempDir()
	config := fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [rules.yaml]
scrape_configs: [{job_name: chancery, static_configs: [{targets: [%q]}]}]
`, target)
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "prometheus.yaml"), []byte(config), 0o600))
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "rules.yaml"), []byte(recordingRules()), 0o600))
	address := testkit.FreeAddress(t)
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file=prometheus.yaml", "--storage.tsdb.path=data",
		"--web.listen-address="+address, "--log.level=warn")
	cmd.Dir = dir
	cmd.Stderr = t.Output()
	testkit.Must(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
	return address
}

// hasResult fails unless a query returns a series.
func hasResult(prometheus, query string) error {
	resp, err := http.PostForm("http://"+prometheus+"/api/v1/query", url.Values{"query": {query}})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var answer struct {
		Error string
		Data  struct{ Result []any }
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return err
	}
	if len(answer.Data.Result) == 0 {
		return fmt.Errorf("%s: got no series %s", query, answer.Error)
	}
	return nil
}

func TestPrometheusRecordsKafkasNames(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"offsets.topic.num.partitions": "1"}})
	prometheus := startPrometheus(t, all.Admin)
	use(t, all.Bootstrap, nil)
	client := consumeAndFail(t, all.Bootstrap)
	queries := []string{
		`kafka_server_brokertopicmetrics_messagesin_total{topic="t"} == 1`,
		`kafka_server_brokertopicmetrics_bytesout_total{topic="t"} >= kafka_server_brokertopicmetrics_bytesin_total > 60`,
		`kafka_network_requestmetrics_errors_total{request="Produce",error="INVALID_TIMESTAMP"} == 1`,
		`kafka_network_requestmetrics_totaltimems{request="Metadata",quantile="0.99"} > 0`,
		`0 <= kafka_network_socketserver_networkprocessoravgidle_percent <= 1`,
		`kafka_server_delayedoperationpurgatory_purgatorysize{delayedOperation="Produce"} == 0`,
		`kafka_controller_kafkacontroller_activecontrollercount == 1`,
		`chancery_coordinator_rebalances_total{type="classic"} >= 1`,
		`go_sched_latencies_seconds_count > 0`,
	}
	for _, m := range kafkaMetrics() {
		queries = append(queries, m.record())
	}
	for _, query := range queries {
		wait.Until(t, "Prometheus to have the series", func() error {
			// Quantiles need requests between two scrapes.
			if _, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client); err != nil {
				return err
			}
			return hasResult(prometheus, query)
		})
	}
}
