package e2e_test

import (
	"regexp"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

// writeDataSince10 adds a tenant's retention, with a topic that has it, one that overrides it, and one from before it changed.
// None of them expires in a century.
func writeDataSince10(t *testing.T, l storedListeners) {
	c := testkit.Connect(t, []string{l.operator})
	for _, line := range []string{
		"tenants create initech log.retention.ms=40000d", "topics create @initech/older",
		"tenants alter initech log.retention.ms=50000d log.retention.bytes=1TiB", "topics create @initech/plain @initech/own",
		"configs set topic @initech/own retention.ms=60000d", "produce @initech/plain report",
	} {
		c.Run(line)
	}
}

func checkDataSince10(t *testing.T, l storedListeners, isOf10 bool) {
	shell := testkit.NewShell(t, l.operator)
	expect := func(topic, want string) {
		t.Helper()
		got := shell.Run("chancery configs get topic @initech/" + topic + " retention.ms")
		if !regexp.MustCompile(`retention.ms +` + want).MatchString(got) {
			t.Errorf("%s: got %q, want %q", topic, got, want)
		}
	}
	expect("older", `40000d +cluster`)
	expect("plain", `50000d +cluster`)
	expect("own", `60000d +topic`)
	shell.MustRun("chancery topics create @initech/new && chancery configs set topic @initech/older retention.ms=70000d")
	shell.MustRun("chancery configs delete topic @initech/older retention.ms --execute")
	shell.MustRun("chancery configs delete topic @initech/own retention.ms --execute")
	expect("new", `50000d +cluster`)
	expect("older", `40000d +cluster`)
	if isOf10 { // It has not kept the topic's former value, and the cluster's is longer than the tenant's.
		expect("own", `forever`)
	} else {
		expect("own", `50000d +cluster`)
	}
	if got := shell.Run("chancery consume @initech/plain -o value"); got != "report\n" {
		t.Errorf("got the records %q, want report", got)
	}
}
