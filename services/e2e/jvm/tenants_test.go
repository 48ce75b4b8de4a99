//go:build jvm

package jvm

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestManualManagesTenants(t *testing.T) {
	const page = "docs/tasks/tenants.md"
	k, admin := installTools(t), testkit.FreeAddress(t)
	local := strings.NewReplacer("127.0.0.1:9644", admin,
		"localhost:9092", testkit.FreeAddress(t), "localhost:9192", testkit.FreeAddress(t), "localhost:9292", testkit.FreeAddress(t))
	properties := map[string]string{}
	for word := range strings.FieldsSeq(local.Replace(testkit.ManualCommands(t, page, "Set up")[0])) {
		if key, value, ok := strings.Cut(word, "="); ok {
			properties[key] = value
		}
	}
	testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	run := func(line string) result {
		if strings.HasPrefix(line, "chancery tenants") {
			line += " --admin " + admin
		}
		return k.runLine(t, local.Replace(line))
	}
	for _, heading := range []string{"Manage tenants", "Users, ACLs and quotas"} {
		for _, line := range testkit.ManualCommands(t, page, heading) {
			run(line)
		}
	}
	run("chancery tenants list").says(`^acme .* 1 +3$`)
	run("kafka-topics.sh --bootstrap-server localhost:9192 --list").says(`^orders$`)
}

// TestStreamsAndConnectRunInANewTenant leaves the tenant's limits and rules at their defaults. Both programs create their own topics.
func TestStreamsAndConnectRunInANewTenant(t *testing.T) {
	k := installTools(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Gateways: 1, Controllers: 1, Coordinators: 1, NoNodePorts: true, Properties: map[string]string{"tenant.listener.names": "PLAINTEXT"},
	})
	testkit.CreateTenant(t, p.Process("gateway-1").Addresses["admin"], "acme", "listeners=PLAINTEXT")
	bootstrap := p.Bootstrap[0]
	for _, topic := range []string{linesTopic, countsTopic, "numbers"} {
		makeTopic(t, bootstrap, topic, 2, 3, nil)
	}
	streams, worker := k.start(t, "WordCount", bootstrap, "word-count", t.TempDir(), "classic", "3"), startConnect(t, k, bootstrap)

	writer, counts := writeLines(t, p.Bootstrap), newCounts(t, p.Bootstrap)
	counts.awaitMore(t, 100)
	total := 0
	for _, n := range writer.stop(t) {
		total += n
	}
	counts.awaitTotal(t, total)
	streams.stop(t)

	worker.put(t, "numbers", `{"connector.class": "Connect$Numbers"}`)
	worker.put(t, "printer", `{"connector.class": "Connect$Printer", "topics": "numbers"}`)
	worker.awaitMore(t)
	worker.put(t, "numbers", `{"connector.class": "Connect$Numbers", "version": "2"}`)
	wait.For(t, "the source connector to resume from its stored offset", func() bool { return worker.count(`^begins [1-9]`) > 0 })
}
