//go:build jvm

package jvm

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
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
