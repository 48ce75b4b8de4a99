package e2e_test

import (
	"os/exec"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestManualRefusesABadRecord(t *testing.T) {
	slots.Parallel(t)
	start := func() *testkit.All {
		return testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"schema.registry.listeners": "127.0.0.1:0"}})
	}
	a := start()
	dir := t.TempDir()
	run := func(line string, succeeds bool, want string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `chancery() { "$0" "$@" -b `+a.Bootstrap+`; }; `+line, testkit.Binary(t))
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); (err == nil) != succeeds || !strings.Contains(string(out), want) {
			t.Fatalf("%s: got %v, want %q in:\n%s", line, err, want, out)
		}
	}
	run(strings.Join(testkit.ManualCommands(t, "docs/tasks/schemas.md", "Try it"), " && "), true, `{"id":7}`)
	refused := testkit.ManualCommands(t, "docs/tasks/schemas.md", "What is refused")
	run(refused[0], false, "INVALID_RECORD")
	run(refused[1], false, "id: the type is string")
	run("chancery export --only schemas > a.yaml && chancery apply -f a.yaml --check", true, "matches")
	run(`sed 's/"int"/"string"/' a.yaml | chancery apply -f -`, false, "id: the type is string")
	run(`sed 's/"int"/"long"/' a.yaml | chancery apply -f - --execute`, true, "Made 1 change")
	run("chancery schemas compare orders-value@1 orders-value", true, "orders-value@1 cannot read orders-value@2")
}
