//go:build deploy && linux

package deploy

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// testClusterWideKeys checks which services get a line, and what the notes say of it.
func testClusterWideKeys(t *testing.T) {
	const all = "controllerd coordinatord gateway storaged tiering"
	for _, c := range []struct {
		name string
		// set has SECTION:KEY=VALUE.
		set, line, services, warning string
	}{
		{"no authorizer is written out", "", "authorizer.class.name=", "gateway", ""},
		{"an authorizer in config stays", "config:authorizer.class.name=A", "authorizer.class.name=A", all, ""},
		{"admin ports stay open", "gateway.config:authorizer.class.name=A", "authorizer.class.name=A", "gateway", ""},
		{"admin ports stay closed", "config:authorizer.class.name=A gateway.config:authorizer.class.name=", "authorizer.class.name=", "gateway", ""},
		{"over the chart's default", "controller.config:default.replication.factor=2", "default.replication.factor=2", all, ""},
		{"over a synonym", "config:log.retention.hours=1 storage.config:log.retention.minutes=61", "log.retention.minutes=61", all, ""},
		{"no other service minds", "gateway.config:quota.scope=cluster", "quota.scope=cluster", "gateway", ""},
		{"a longer retention", "storage.config:log.retention.hours=169", "log.retention.hours=169", "storaged tiering", ""},
		{"no retention", "storage.config:log.retention.ms=-1", "log.retention.ms=-1", "storaged tiering", ""},
		{"a shorter retention", "storage.config:log.retention.hours=167", "log.retention.hours=167", "storaged", "follows the cluster's value"},
		{"a retention with a unit", "storage.config:log.retention.ms=1d", "log.retention.ms=1d", "storaged", "delete remote records sooner"},
		{"a limit of bytes", "storage.config:log.retention.bytes=9", "log.retention.bytes=9", "storaged", "delete remote records sooner"},
		{"a variable", "storage.config:message.max.bytes=${env:N}", "message.max.bytes=${env:N}", "storaged", "may lack what message.max.bytes"},
		{"in both", "storage.config:log.retention.hours=9 tiering.config:log.retention.hours=9", "log.retention.hours=9", "storaged tiering", ""},
		{"not the owner's", "gateway.config:log.local.retention.ms=9", "log.local.retention.ms=9", "gateway", "for the cluster only in config or storage.config"},
		{"another's retention", "gateway.config:log.retention.hours=999", "log.retention.hours=999", "gateway", "whole cluster if it is the longest"},
		{"a gateway's partitions", "gateway.config:num.partitions=9", "num.partitions=9", "gateway", "only for automatically created topics"},
		{"shorter than in config", "config:offsets.retention.minutes=9 coordinator.config:offsets.retention.minutes=8", "offsets.retention.minutes=8", all, ""},
		{
			"tiering stays longer", "config:log.retention.hours=9 storage.config:log.retention.hours=8", "log.retention.hours=9", "tiering",
			"It has log.retention.hours=9, and the longest retention applies",
		},
		{"not a reader's", "storage.config:rsm.config.prefix=p", "rsm.config.prefix=p", "storaged", "rsm.config.prefix in storage.config: It counts only"},
	} {
		args := []string{"install", "chancery", chart, "--dry-run=client", "--set=tiering.enabled=true", setting("tiering.config", "rsm.config.bucket", "b")}
		args = append(args, setting("config", "cluster.ssl.mode", "plaintext"))
		for set := range strings.FieldsSeq(c.set) {
			section, line, _ := strings.Cut(set, ":")
			key, value, _ := strings.Cut(line, "=")
			args = append(args, setting(section, key, value))
		}
		manifest, notes, _ := strings.Cut(run(t, "helm", args...), "\nNOTES:")
		if got := servicesWith(manifest, c.line); got != c.services {
			t.Errorf("%s: %q have %s, want %q", c.name, got, c.line, c.services)
		}
		if c.warning == "" {
			lacks(t, c.name, notes, "wrong section")
		} else {
			contains(t, c.name, notes, "wrong section", c.warning)
		}
	}
}

func servicesWith(manifest, line string) string {
	var services []string
	command := regexp.MustCompile(`args: \[(\w+), --config`)
	for document := range strings.SplitSeq(manifest, "\n---\n") {
		if match := command.FindStringSubmatch(document); match != nil && strings.Contains(document, " "+line+"\n") {
			services = append(services, match[1])
		}
	}
	slices.Sort(services)
	return strings.Join(services, " ")
}
