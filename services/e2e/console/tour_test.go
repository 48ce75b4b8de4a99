package console

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

const tourPage = "docs/start/tour.md"

// tourParts follow the parts of the tour, by the page of the console that each shows. They call look where the tour has its picture.
var tourParts = map[string]func(t *testing.T, look func(console string)){
	"gateways": func(t *testing.T, look func(string)) {
		r := newTourReader(t, "Add a gateway under load")
		console := r.startPlayground()
		const progress = `records/s +p50`
		producer := r.start(progress)
		r.run(`gateway-2 is ready`)
		r.await(r.shown(`IN/S.*\n(.* running +[1-9]\d* +(\d{3,}KiB|[\d.]+MiB) .*\n){2}`))
		look(console)
		r.run(`gateway-2 is removed`)
		before := len(producer())
		r.awaitText(progress, func() string { return producer()[before:] })
	},
	"tiering": func(t *testing.T, look func(string)) {
		r := newTourReader(t, "Keep history in S3")
		check(t, os.Symlink(s3.Program(t), filepath.Join(r.shell.Dir, "versitygw")))
		r.run(`^$`)
		r.start(`listening on`)
		r.saveProperties("store.properties")
		console := r.startPlayground()
		r.run(`created`)
		r.run(`500000`)
		r.await(r.shown(`history +1 +1 +500000 +0B\+[\d.]+MiB\(remote\) +ok`))
		r.run(`(s3/segments/v1/.*\n){6}`)
		look(console)
		r.run(r.shown(`(?m)^ *500000$`))
	},
	"tenants": func(t *testing.T, look func(string)) {
		r := newTourReader(t, "Share a cluster between tenants")
		console := r.startPlayground()
		r.run(`Tenant acme is ready`)
		r.run(`Tenant globex is ready`)
		r.run(`(?m)^orders .* created`)
		r.run(`(?m)^orders .* created`)
		r.run(r.shown(`@acme/orders .*\n@globex/orders `))
		r.start(`records/s +p50`)
		r.run(r.shown(`RECORDS +SIZE +RECORDS/S +BYTES/S`))
		r.await(r.shown(`LAST-THROTTLE.*\n.* tenant=acme +produce.byte.rate +tenant=acme +1.0MiB/s .* ms, \d+s ago`))
		look(console)
		r.run(`storage-4 of the pool gold is ready`)
		r.run(`gateway-2 of the pool gold is ready`)
		r.run(`To move acme to pool gold: `)
		r.await(`(?m)^gold +1/1 +1/1 +\S+ +\S+ +\S+ +0 `)
	},
}

func TestTourInCI(t *testing.T) {
	slots.Parallel(t)
	for page, part := range tourParts {
		t.Run(page, func(t *testing.T) {
			slots.Parallel(t)
			part(t, func(console string) {
				if status := visit(t, console, nil).get("/" + page).StatusCode; status != 200 {
					t.Errorf("the console's page %s: got status %d, want 200", page, status)
				}
			})
		})
	}
}

// tourReader types the commands of one part of the tour, in their order. It changes only their ports.
type tourReader struct {
	t        *testing.T
	shell    *testkit.Shell
	text     string
	commands []string
	basePort int
	local    *strings.Replacer
}

func newTourReader(t *testing.T, heading string) *tourReader {
	// The tenants' part takes the most, 72, once it has added a node and a gateway.
	const playgroundPorts = 100
	text, err := os.ReadFile(filepath.Join(testkit.Root(t), tourPage))
	check(t, err)
	r := &tourReader{
		t:        t,
		text:     string(text),
		commands: testkit.ManualCommands(t, tourPage, heading),
		basePort: testkit.FreePorts(t, playgroundPorts),
		local:    strings.NewReplacer("127.0.0.1:7070", testkit.FreeAddress(t)),
	}
	r.shell = testkit.NewShell(t, fmt.Sprint("127.0.0.1:", r.basePort))
	t.Cleanup(func() {
		if len(r.commands) > 0 && !t.Failed() && !t.Skipped() {
			t.Errorf("these commands of the tour were not run: %q", r.commands)
		}
	})
	return r
}

func (r *tourReader) next() string {
	line := r.commands[0]
	r.commands = r.commands[1:]
	return r.local.Replace(line)
}

// shown returns a pattern, which the output that is printed in the tour must match too.
func (r *tourReader) shown(pattern string) string {
	r.t.Helper()
	if !regexp.MustCompile(pattern).MatchString(r.text) {
		r.t.Errorf("the tour shows no output that matches %s", pattern)
	}
	return pattern
}

func (r *tourReader) saveProperties(name string) {
	_, block, _ := strings.Cut(r.text, "```properties\n")
	block, _, _ = strings.Cut(block, "```")
	check(r.t, os.WriteFile(filepath.Join(r.shell.Dir, name), []byte(r.local.Replace(block)), 0o600))
}

func (r *tourReader) run(pattern string) {
	r.t.Helper()
	line := r.next()
	out := r.shell.Run(line)
	if strings.Contains(out, "[exit status") || !regexp.MustCompile(pattern).MatchString(out) {
		r.t.Fatalf("%s: got %s, want success and %s", line, out, pattern)
	}
}

// await repeats a command that shows a state, until its output matches.
func (r *tourReader) await(pattern string) {
	r.t.Helper()
	line := r.next()
	r.awaitText(pattern, func() string { return r.shell.Run(line) })
}

func (r *tourReader) awaitText(pattern string, text func() string) {
	r.t.Helper()
	wait.Until(r.t, pattern, func() error {
		if out := text(); !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
}

// start runs a command in a terminal of its own, and waits until it has printed a pattern. It presses Ctrl-C when the test ends.
func (r *tourReader) start(pattern string) (output func() string) {
	r.t.Helper()
	terminal, err := os.CreateTemp(r.shell.Dir, "terminal")
	check(r.t, err)
	defer terminal.Close()
	cmd := exec.Command("sh", "-c", "exec "+r.next())
	cmd.Dir = r.shell.Dir
	cmd.Env = r.shell.Env
	cmd.Stdout = terminal
	cmd.Stderr = terminal
	check(r.t, cmd.Start())
	r.t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGINT)
		killer := time.AfterFunc(wait.DefaultLimit, func() { cmd.Process.Kill() })
		cmd.Wait()
		if !killer.Stop() {
			r.t.Errorf("%s did not end after Ctrl-C", cmd)
		}
	})
	output = func() string {
		text, _ := os.ReadFile(terminal.Name())
		return string(text)
	}
	r.awaitText(pattern, output)
	return output
}

func (r *tourReader) startPlayground() (console string) {
	r.t.Helper()
	const announced = `The console is at (\S+)\n`
	r.commands[0] += fmt.Sprint(" --base-port ", r.basePort)
	return regexp.MustCompile(announced).FindStringSubmatch(r.start(announced)())[1]
}
