package testkit

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// RestartWith edits the file of one process, and restarts it. An edit is KEY=VALUE, or a KEY to remove.
func (p *Playground) RestartWith(name string, edits ...string) {
	p.t.Helper()
	process := p.Process(name)
	path := filepath.Join(p.dir, name, process.Service+".properties")
	text, err := os.ReadFile(path)
	Must(p.t, err)
	lines := strings.Split(string(text), "\n")
	for _, edit := range edits {
		key, _, hasValue := strings.Cut(edit, "=")
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, key+"=") })
		if hasValue {
			lines = append(lines, edit)
		}
	}
	Must(p.t, os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600))
	p.Stop(name)
	p.Restart(name)
}
