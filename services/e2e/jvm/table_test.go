//go:build jvm

package jvm

import (
	"strconv"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

func TestJavaReadsATableFromTheStoreInCI(t *testing.T) {
	k := installTools(t)
	all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": "100",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "1", "log.retention.check.interval.ms": "200",
	}})
	for _, table := range testkit.Connect(t, []string{all.Bootstrap}).CreateSparseTables() {
		printed := k.run(t, "", consoleConsumerTool, "--bootstrap-server", all.Bootstrap, "--topic", table.Topic, "--partition", "0",
			"--offset", "earliest", "--isolation-level", "read_committed", "--max-messages", strconv.Itoa(table.Check()), "--timeout-ms", "30000",
			"--formatter-property", "print.key=true").ok()
		scan := table.NewScan()
		for line := range strings.Lines(printed.output) {
			if key, value, isRecord := strings.Cut(strings.TrimSpace(line), "\t"); isRecord {
				scan.Take([]byte(key), []byte(strings.TrimPrefix(value, "null")))
			}
		}
		testkit.Must(t, scan.Err())
	}
}
