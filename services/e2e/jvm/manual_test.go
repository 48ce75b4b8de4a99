//go:build jvm

package jvm

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/wait"
)

// scripts are the main classes behind the scripts that the manual uses.
var scripts = map[string]string{
	"kafka-topics.sh":                 topicsTool,
	"kafka-configs.sh":                configsTool,
	"kafka-console-producer.sh":       consoleProducerTool,
	"kafka-console-consumer.sh":       consoleConsumerTool,
	"kafka-console-share-consumer.sh": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
	"kafka-share-groups.sh":           shareGroupsTool,
	"kafka-producer-perf-test.sh":     producerPerfTool,
	"kafka-client-metrics.sh":         clientMetricsTool,
	"kafka-get-offsets.sh":            getOffsetsTool,
	"kafka-features.sh":               featureTool,
	"kafka-metadata-quorum.sh":        metadataQuorumTool,
}

// runLine runs a command line of the manual, which must succeed: one of Kafka's scripts, optionally behind "echo WORD |",
// chancery, or another program.
func (k *tools) runLine(t *testing.T, line string) result {
	t.Helper()
	args := strings.Fields(strings.ReplaceAll(line, "'", ""))
	stdin := ""
	if args[0] == "echo" {
		stdin = args[1] + "\n"
		args = args[3:]
	}
	if class, ok := scripts[args[0]]; ok {
		return k.run(t, stdin, class, args[1:]...).ok()
	}
	if strings.HasSuffix(args[0], "chancery") {
		args[0] = testkit.Binary(t)
	}
	command := exec.CommandContext(t.Context(), args[0], args[1:]...)
	command.Stdin = strings.NewReader(stdin)
	out, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return result{t: t, call: line, output: string(out)}
}

func TestManualDeliversARecord(t *testing.T) {
	k := installTools(t)
	s := startAll(t)
	for _, lines := range [][]string{
		testkit.ManualCommands(t, "README.md", "Run it")[1:], // the first starts the server
		testkit.ManualCommands(t, "docs/tasks/queues.md", "A queue with a dead-letter topic"),
	} {
		var last result
		for _, line := range lines {
			if strings.HasPrefix(strings.TrimPrefix(line, "bin/"), "chancery ") {
				line += " -b " + s.bootstrap
			}
			last = k.runLine(t, strings.ReplaceAll(line, "localhost:9092", s.bootstrap))
		}
		last.says(`(^| )hello$`)
	}
}

func TestManualRunsConnect(t *testing.T) {
	const page = "docs/tasks/streams-and-connect.md"
	k := installFrom(t, "connect/pom.xml")
	s := startAll(t)
	rest := testkit.FreeAddress(t)
	shell := testkit.NewShell(t, s.bootstrap)
	// The file connectors are on the class path here.
	local := strings.NewReplacer("localhost:9092", s.bootstrap, "localhost:8083", rest, "plugin.path=", "#")
	says := func(line, pattern string) {
		t.Helper()
		wait.Until(t, line, func() error {
			if out := shell.Run(local.Replace(line)); !regexp.MustCompile(pattern).MatchString(out) {
				return fmt.Errorf("got %q, want %s", out, pattern)
			}
			return nil
		})
	}
	config := filepath.Join(shell.Dir, "worker.properties")
	pki.Write(t, config, []byte(local.Replace(strings.Join(testkit.ManualCommands(t, page, "Configure a worker"), "\n"))))
	worker := exec.CommandContext(t.Context(), "java", k.options("org.apache.kafka.connect.cli.ConnectDistributed", config)...)
	worker.Stderr = t.Output()
	testkit.Must(t, worker.Start())
	t.Cleanup(func() { worker.Wait() })
	says("curl localhost:8083/health", `"healthy"`)
	for _, line := range testkit.ManualCommands(t, page, "Add connectors") {
		if out := shell.Run(local.Replace(line)); strings.Contains(out, "[exit status") {
			t.Fatalf("%s: %s", line, out)
		}
	}
	checks := testkit.ManualCommands(t, page, "See the records")
	for i, pattern := range []string{`^one\ntwo\n$`, `^one\ntwo\n$`, `(?m)^lines\b`} {
		says(checks[i], pattern)
	}
}
