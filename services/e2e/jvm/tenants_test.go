//go:build jvm

package jvm

import (
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
)

func TestManualManagesTenants(t *testing.T) {
	const page = "docs/tasks/tenants.md"
	k := installTools(t)
	all, l := testkit.StartForTenants(t)
	settings := filepath.Join(t.TempDir(), "acme.properties")
	local := strings.NewReplacer("--admin auto", "--admin "+all.Admin, "acme.properties", settings)
	run := func(line string) result {
		if !strings.Contains(line, "--command-config") && !strings.Contains(line, "--admin") {
			line += " -b " + l.Open
		}
		return k.runLine(t, local.Replace(line))
	}
	create, _, _ := strings.Cut(testkit.ManualCommands(t, page, "Create a tenant")[0], " > ")
	limits := strings.TrimPrefix(create, "chancery tenants create acme --user admin")
	pki.Write(t, settings, testkit.Onboard(t, l.Open, "acme", strings.Fields(limits)...))
	for _, heading := range []string{"Use it", "Give applications their own users", "Change a tenant", "Rotate or revoke credentials", "Suspend a tenant"} {
		for _, line := range testkit.ManualCommands(t, page, heading) {
			run(line)
		}
	}
	for _, line := range testkit.ManualCommands(t, "docs/runbooks/locked-out.md", "Get back in") {
		run(line)
	}
	run("chancery tenants list").says(`^acme .* 1 +3$`)
	list := "kafka-topics.sh --list --command-config acme.properties --bootstrap-server " + l.SASL
	run(list).says(`^orders$`)

	password := filepath.Join(t.TempDir(), "password")
	pki.Write(t, password, []byte(`very "ödd" \ secret`))
	pki.Write(t, settings, testkit.Onboard(t, l.Open, "acme", "--update", "--password-file", password))
	run(list).says(`^orders$`)
	for _, line := range testkit.ManualCommands(t, page, "Delete a tenant") {
		run(line)
	}
}
