package testkit

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/testkit/wait"
)

// RestartWith edits the file of one process, and restarts it. An edit is KEY=VALUE, or a KEY to remove.
func (p *Playground) RestartWith(name string, edits ...string) {
	p.t.Helper()
	for _, edit := range edits {
		if key, value, hasValue := strings.Cut(edit, "="); hasValue {
			p.SetProperty(p.Process(name), key, value)
		} else {
			p.UnsetProperty(p.Process(name), key)
		}
	}
	p.Stop(name)
	p.Restart(name)
}

// ownFilesScript runs a service on the lines of its file that are not for others. A file "program" beside it replaces the binary.
const ownFilesScript = `#!/bin/sh
program=%q
[ "$2" = --config ] || exec "$program" "$@"
[ ! -e "${3%%/*}/program" ] || program=${3%%/*}/program
grep -v -f "${0%%/*}/not-for-$1" "$3" >"$3.own"
exec "$program" "$1" --config "$3.own"
`

// OwnFiles returns a PlaygroundOptions.Binary with which a cluster-wide setting is only in the files that the cluster takes it from.
func OwnFiles(t testing.TB) string {
	dir := t.TempDir()
	for _, service := range configdef.AllServices.Names() {
		var patterns []byte
		for _, s := range configdef.ClusterSettings() {
			if s.Files.String() != service {
				patterns = fmt.Appendf(patterns, "^%s=\n", s.Name)
			}
		}
		Must(t, os.WriteFile(filepath.Join(dir, "not-for-"+service), patterns, 0o644))
	}
	script := filepath.Join(dir, "chancery")
	Must(t, os.WriteFile(script, fmt.Appendf(nil, ownFilesScript, Binary(t)), 0o700)) //nolint:gosec // It is a program.
	return script
}

// RestartAs restarts a process of a playground with OwnFiles as another program. The result restarts it as it was.
func (p *Playground) RestartAs(name, program string) (undo func()) {
	link := filepath.Join(p.dir, name, "program")
	Must(p.t, os.Symlink(program, link))
	p.RestartWith(name)
	return func() {
		Must(p.t, os.Remove(link))
		p.RestartWith(name)
	}
}

// ExampleFile returns a service's packaged file, as an operator completes it for a cluster: with the addresses, credentials and
// other lines of a working file, but none of its cluster-wide settings.
func ExampleFile(t testing.TB, service, working string) string {
	example, err := os.ReadFile(filepath.Join(Root(t), "deploy", service+".properties"))
	Must(t, err)
	own := slices.DeleteFunc(strings.Split(working, "\n"), func(line string) bool {
		key, _, _ := strings.Cut(line, "=")
		return configdef.ScopeOf(key).Kind == configdef.ClusterScope
	})
	kept := slices.DeleteFunc(strings.Split(string(example), "\n"), func(line string) bool {
		key, _, _ := strings.Cut(line, "=")
		return slices.ContainsFunc(own, func(other string) bool { return strings.HasPrefix(other, key+"=") })
	})
	return strings.Join(append(kept, own...), "\n")
}

// exampleFor returns the path and the text of a process's file, and the ExampleFile for it.
func (p *Playground) exampleFor(process Process) (path string, working, example []byte) {
	path = filepath.Join(p.dir, process.Name, process.Service+".properties")
	working, err := os.ReadFile(path)
	Must(p.t, err)
	return path, working, []byte(ExampleFile(p.t, process.Service, string(working)))
}

// RestartFromExample restarts a process with an ExampleFile. The result restarts it as it was.
func (p *Playground) RestartFromExample(name string) (undo func()) {
	path, working, example := p.exampleFor(p.Process(name))
	Must(p.t, os.WriteFile(path, example, 0o600))
	p.RestartWith(name)
	return func() {
		Must(p.t, os.WriteFile(path, working, 0o600))
		p.RestartWith(name)
	}
}

// JoinFromExample starts another coordinator or tiering instance like the named one, with an ExampleFile. The result stops it.
func (p *Playground) JoinFromExample(like string) (stop func()) {
	process := p.Process(like)
	admin := FreeAddress(p.t)
	path, _, example := p.exampleFor(process)
	Must(p.t, os.WriteFile(path+".example", example, 0o600))
	cmd := exec.CommandContext(p.t.Context(), Binary(p.t), process.Service, "--config", path+".example",
		"--set", "node.id=9999", "--set", "grpc.listeners="+FreeAddress(p.t), "--set", "admin.listeners="+admin)
	var log logBuffer
	cmd.Dir = p.t.TempDir()
	cmd.Stderr = &log
	Must(p.t, cmd.Start())
	wait.Until(p.t, "the added "+process.Service, func() error {
		if _, err := get("http://"+admin+"/readyz", time.Second); err != nil {
			return fmt.Errorf("%w\n%s", err, log.String())
		}
		return nil
	})
	return func() {
		Must(p.t, cmd.Process.Signal(syscall.SIGTERM))
		Must(p.t, cmd.Wait())
	}
}
