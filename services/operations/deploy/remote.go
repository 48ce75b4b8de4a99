package deploy

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/shell"
)

//go:embed scripts
var scripts embed.FS

// These are the paths of scripts/prelude.sh that the arguments of scripts refer to.
const (
	workDir = "/var/lib/chancery-deploy"
	// spreadMark exists on a load balancer from its reload until the connections are spread.
	spreadMark = workDir + "/reloading"
)

// linePrefix begins each line of a script's answer.
const linePrefix = "chancery: "

// stepLimit ends a script that hangs, as on a dead disk. It is far above a unit's time to stop.
const stepLimit = 20 * time.Minute

// remote is the system's ssh.
type remote struct {
	user string
	// id names this run in the machines' locks.
	id string

	mu       sync.Mutex
	releases []func()
	// forwards says for each host that was tried whether its sshd forwards connections.
	forwards map[string]bool
}

func newRemote(user string) *remote {
	return &remote{user: user, id: newRunID(), forwards: map[string]bool{}}
}

// command leaves the user, the keys and the check of host keys to the user's configuration. Many run at once, so none may ask.
func (r *remote) command(ctx context.Context, host string, options []string, words ...string) *exec.Cmd {
	args := []string{"-T", "-o", "BatchMode=yes", "-o", "ConnectTimeout=10", "-o", "ServerAliveInterval=5", "-o", "ServerAliveCountMax=6"}
	if r.user != "" {
		args = append(args, "-l", r.user)
	}
	args = append(append(args, options...), "--", host)
	cmd := exec.CommandContext(ctx, "ssh", append(args, lists.Map(words, shell.Word)...)...)
	cmd.WaitDelay = time.Second // A master of shared connections keeps the pipes open.
	return cmd
}

var comment = regexp.MustCompile(`(?m)^\s*#.*\n`)

// script runs the concatenation of some files as root.
func (r *remote) script(ctx context.Context, host string, names []string, args ...string) *exec.Cmd {
	var text []byte
	for _, name := range append([]string{"prelude"}, names...) {
		part, _ := scripts.ReadFile("scripts/" + name + ".sh") // The names are constants.
		text = append(text, comment.ReplaceAll(part, nil)...)
	}
	asRoot := `[ "$(id -u)" = 0 ] || set -- sudo -n "$@"; exec "$@"`
	return r.command(ctx, host, nil, append([]string{"sh", "-c", asRoot, "sh", "sh", "-c", string(text), "chancery-deploy"}, args...)...)
}

// ask runs scripts that change nothing, and returns the lines of their answer.
func (r *remote) ask(ctx context.Context, host string, names []string, input io.Reader, args ...string) (lines []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	cmd := r.script(ctx, host, names, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdin = input
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return nil, explain(errors.Join(ctx.Err(), err), stderr.String())
	}
	for line := range strings.Lines(stdout.String()) {
		if answer, isOurs := strings.CutPrefix(line, linePrefix); isOurs {
			lines = append(lines, strings.TrimSuffix(answer, "\n"))
		}
	}
	return lines, nil
}

// change runs scripts under the machine's lock.
func (r *remote) change(ctx context.Context, host string, names []string, input io.Reader, args ...string) ([]string, error) {
	lines, err := r.ask(ctx, host, append([]string{"turn"}, names...), input, append([]string{r.id}, args...)...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", host, err)
	}
	return lines, nil
}

// unreachable is ssh's own failure, as opposed to a script's.
type unreachable struct{ error }

const sshFailure = 255

// explain prefers what ssh or the script has said to the exit status.
func explain(err error, stderr string) error {
	exit, exited := errors.AsType[*exec.ExitError](err)
	text := strings.TrimSpace(strings.ReplaceAll(stderr, "\r", ""))
	switch {
	case text == "" || !exited:
	case strings.Contains(text, "Host key verification failed"):
		err = errors.New("ssh does not know its host key, or knows another one; log in once by hand, after 'ssh-keygen -R HOST' if the machine is new")
	case strings.Contains(text, "Permission denied ("):
		err = fmt.Errorf("%s Name the user with --ssh-user or in ~/.ssh/config, and add your key to ssh-agent", text[strings.LastIndex(text, "\n")+1:])
	case strings.HasPrefix(text, "sudo:") || strings.Contains(text, "\nsudo:"):
		err = fmt.Errorf("%s: expected a user who is root, or may use sudo without a password", text)
	default:
		err = errors.New(text)
	}
	if exited && exit.ExitCode() == sshFailure {
		return unreachable{err}
	}
	return err
}

// atOnce is below the number of unauthenticated connections that a jump host's sshd accepts by default.
const atOnce = 8

// forEach runs a function for several items at a time, and returns all errors.
func forEach[T any](items []T, f func(T) error) error {
	errs := make([]error, len(items))
	slots := make(chan struct{}, atOnce)
	var running sync.WaitGroup
	for i, item := range items {
		slots <- struct{}{}
		running.Go(func() {
			errs[i] = f(item)
			<-slots
		})
	}
	running.Wait()
	return errors.Join(errs...)
}
