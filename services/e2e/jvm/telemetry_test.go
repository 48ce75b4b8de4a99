//go:build jvm

package jvm

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

func TestManualCollectsClientMetrics(t *testing.T) {
	k := installTools(t)
	collector := testkit.StartCollector(t)
	all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"otlp.endpoint": collector.URL}})
	for _, line := range testkit.ManualCommands(t, "docs/tasks/opentelemetry.md", "Client metrics") {
		k.runLine(t, strings.Replace(line, "30000", "200", 1)+" -b "+all.Bootstrap)
	}
	k.runLine(t, "kafka-producer-perf-test.sh --topic orders --num-records 30 --throughput 10 --record-size 10 --bootstrap-server "+
		all.Bootstrap+" --command-property client.id=checkout-1")
	collector.Await(t, "org.apache.kafka.producer.record.queue.time", "client_id", "checkout-1", "client_software_name", "apache-kafka-java")
}
