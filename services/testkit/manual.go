package testkit

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// ManualCommands returns the indented lines under a heading of a page of the manual, with continued lines joined.
func ManualCommands(t testing.TB, page, heading string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(Root(t), page))
	Must(t, err)
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	var commands []string
	for line := range strings.Lines(strings.ReplaceAll(section, "\\\n", "")) {
		if strings.HasPrefix(line, "    ") {
			commands = append(commands, strings.TrimSpace(line))
		}
	}
	if commands == nil {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return commands
}
