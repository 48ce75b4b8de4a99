//go:build snippets

package snippets

import (
	"os/exec"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/need"
	"chancery.example/chancery.git/services/testkit/slots"
)

// install runs a package manager in a new directory, which it returns.
func install(t *testing.T, program string, args ...string) string {
	t.Helper()
	_, err := exec.LookPath(program)
	need.Met(t, program, err)
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return cmd.Dir
}

func TestPython(t *testing.T) {
	slots.Parallel(t)
	dir := install(t, "python3", "-m", "pip", "install", "--target", ".", "--only-binary", ":all:", "confluent-kafka==2.16.2")
	testkit.Snippet{Language: "python", File: "hello.py", Dir: dir, Command: []string{"python3", "hello.py"}}.Run(t)
}

func TestNode(t *testing.T) {
	slots.Parallel(t)
	dir := install(t, "npm", "install", "--prefix", ".", "--ignore-scripts", "kafkajs@2.2.4")
	testkit.Snippet{Language: "js", File: "hello.mjs", Dir: dir, Command: []string{"node", "hello.mjs"}}.Run(t)
}
