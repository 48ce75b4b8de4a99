package deploy

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"net"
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
	// generationMark has the plan.Generation of a machine's files.
	generationMark = workDir + "/generation"
)

// linePrefix begins each line of a script's answer.
const linePrefix = "chancery: "

// stepLimit ends a script that hangs, as on a dead disk. It is far above a unit's time to stop.
const stepLimit = 20 * time.Minute

// machines are where the steps are taken.
type machines interface {
	// lock keeps other runs from a machine, until close.
	lock(ctx context.Context, host string) error
	// run runs the concatenation of some scripts as root.
	run(ctx context.Context, host string, scripts []string, input io.Reader, output io.Writer, args ...string) error
	// dial connects to an address from a machine, because a firewall may keep the operator from it, and its name may resolve only there.
	dial(ctx context.Context, from, address string) (net.Conn, error)
	close()
}

// remote reaches the machines with the system's ssh.
type remote struct {
	logins *logins
	// id names this run in the machines' locks.
	id string

	mu       sync.Mutex
	releases []func()
}

var comment = regexp.MustCompile(`(?m)^\s*#.*\n`)

// scriptLine returns the line of sh that runs the concatenation of some scripts.
func scriptLine(names, args []string) string {
	var text []byte
	for _, name := range append([]string{"prelude"}, names...) {
		part, _ := scripts.ReadFile("scripts/" + name + ".sh") // The names are constants.
		text = append(text, comment.ReplaceAll(part, nil)...)
	}
	return strings.Join(lists.Map(append([]string{"sh", "-c", string(text), "chancery-deploy"}, args...), shell.Word), " ")
}

func asRoot(line string) string {
	return "set -- " + line + `; [ "$(id -u)" = 0 ] || set -- sudo -n "$@"; exec "$@"`
}

func (r *remote) run(ctx context.Context, host string, names []string, input io.Reader, output io.Writer, args ...string) error {
	s, err := r.open(ctx, host, asRoot(scriptLine(names, args)))
	if err != nil {
		return err
	}
	var writing sync.WaitGroup
	defer writing.Wait()
	defer s.Close()
	defer s.endWith(ctx)()
	writing.Go(func() { // A script that fails need not read its input, and says why itself.
		if input != nil {
			_, _ = io.Copy(s, input)
		}
		_ = s.CloseWrite()
	})
	_, _ = io.Copy(output, s.output) // The outcome says whether the output is whole.
	return s.outcome(ctx)
}

// unseen is a failure to dial that says nothing of the port, because the machine has not tried it.
type unseen struct{ error }

var errRefused = errors.New("connection refused")

func (r *remote) dial(ctx context.Context, from, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	s, err := r.open(ctx, from, "exec "+scriptLine([]string{"dial"}, []string{host, port}))
	if err == nil {
		err = s.skipTo(ctx, linePrefix+"dialing\n")
	}
	if err != nil {
		return nil, unseen{err}
	}
	err = s.skipTo(ctx, linePrefix+"connected\n")
	switch _, isSilent := errors.AsType[unreachable](err); {
	case err == nil:
		return struct{ net.Conn }{s}, nil // Other methods would read past the buffer.
	case isSilent:
		return nil, unseen{err}
	case strings.Contains(err.Error(), "Connection refused"): // The scripts fix the language.
		return nil, errRefused
	}
	return nil, err
}

// ask runs scripts that change nothing, and returns the lines of their answer.
func (r *run) ask(ctx context.Context, host string, names []string, input io.Reader, args ...string) (lines []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	var output strings.Builder
	if err := r.ssh.run(ctx, host, names, input, &output, args...); err != nil {
		return nil, err
	}
	for line := range strings.Lines(output.String()) {
		if answer, isOurs := strings.CutPrefix(line, linePrefix); isOurs {
			lines = append(lines, strings.TrimSuffix(answer, "\n"))
		}
	}
	return lines, nil
}

// askInTurn runs scripts under the machine's lock.
func (r *run) askInTurn(ctx context.Context, host string, names []string, input io.Reader, args ...string) ([]string, error) {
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
	text := strings.TrimSpace(strings.ReplaceAll(afterProfile(stderr), "\r", ""))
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

// atOnce is below the number of unauthenticated connections that a jump host's sshd accepts by default, and leaves one login's sessions
// room for a lock.
const atOnce = sessionsPerLogin - 2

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
