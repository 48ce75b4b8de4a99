//go:build jvm

package jvm

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

// The client commands print the same for Apache Kafka as for Chancery.
func TestCommandsAgainstKafka(t *testing.T) {
	var properties []string
	for key, value := range testkit.CommandProperties() {
		properties = append(properties, key+"="+value)
	}
	k := installTools(t)
	reference := newKafka(t, k, properties...)
	reference.start(t)
	shell := testkit.ReplayCommands(t, reference.bootstrap)
	shell.Replay(testkit.Root(t) + "/services/cli/testdata/costs.txt")

	newHanging(t, k, reference.bootstrap)
	for _, step := range [][2]string{
		{"chancery transactions find-hanging", "found 2 hanging transactions\n[exit status 3]"},
		{"chancery diagnose --topic hanging -o name", "hanging-transaction"},
		{"chancery transactions find-hanging 2>&1 | sed -n 's/^To abort: //p' | sh -e", "aborted"},
		{"chancery transactions find-hanging", "No hanging transactions."},
		{"chancery clients list", "needs a current Chancery.\n[exit status 1]"},
		{"chancery bundle -o json", `"errors": []`},
	} {
		if got := shell.Run(step[0]); !strings.Contains(got, step[1]) {
			t.Errorf("%s:\n%swant %q", step[0], got, step[1])
		}
	}
}
