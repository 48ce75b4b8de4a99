// Package session runs a command. It checks the arguments, connects, asks for confirmation, handles dry runs, prints the result,
// and explains errors. A command describes itself with a Command, and gets a Session.
package session

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/shell"
	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

const defaultTimeout = 30 * time.Second

// Session is one run of a command. Its client connects on first use.
type Session struct {
	Env
	Cmd *cobra.Command
	// Format is the value of -o.
	Format  string
	Timeout time.Duration
	// Execute is never set together with DryRun.
	Execute, DryRun bool
	Port            adminPort

	// These are set before a command runs, unless it is Local.
	Target connect.Target
	Client *kgo.Client
	Admin  *kafkaadmin.Admin
	// ShownTenants turns stored names into @tenant/name. With nil they are shown as they are stored.
	ShownTenants *tenantname.Tenants

	connection             connect.Context
	contextName, confirmed string
	// changing is set if the command is to change the cluster.
	changing bool
	reach    *reach
}

// run is the life of every command. It checks the command line, connects, resolves tenants' names, shows what would be destroyed, asks
// for confirmation, and calls the command's Run.
func (s *Session) run(ctx context.Context, spec Command, args []string) error {
	if s.Timeout <= 0 {
		return Usagef("--timeout %v: expected a positive duration, such as 30s", s.Timeout)
	}
	// An unset shell variable must not select another cluster or all of one, or drop the way back.
	for _, name := range []string{"bootstrap-server", "command-config", "context", "save", "tenant", "group", "queue", "owner", "link"} {
		if f := s.Cmd.Flags().Lookup(name); !spec.Local && f != nil && f.Changed && f.Value.Type() == "string" && f.Value.String() == "" {
			return Usagef("--%s is empty", name)
		}
	}
	if err := s.Require(spec.Required...); err != nil {
		return err
	}
	if err := s.Exclusive(spec.Exclusive...); err != nil {
		return err
	}
	if err := s.checkNoneEmpty(spec, args); err != nil {
		return err
	}
	if err := s.checkNoDryRunAfterDash(spec, args); err != nil {
		return err
	}
	s.warnOfFlagsAfterDash(args)
	s.Cmd.Flags().Visit(func(f *pflag.Flag) { s.NoteReadings(f.Annotations[flags.ReadingAnnotation]...) })
	s.Execute = s.Execute && !s.DryRun
	s.changing = spec.changesCluster() && !s.DryRun && (s.Execute || !spec.Previews)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if spec.Local {
		return s.Explain(spec.Run(ctx, s, args))
	}
	if err := s.open(ctx, cancel); err != nil {
		return s.Explain(err)
	}
	defer s.Client.Close()
	if err := s.resolveTenants(ctx, args); err != nil {
		return s.Explain(err)
	}
	if spec.Cost != nil {
		s.ShowCost(ctx, func(ctx context.Context) (kafkaadmin.Cost, error) { return spec.Cost(ctx, s, args) })
	}
	if err := s.ask(ctx, spec); err != nil {
		return err
	}
	if spec.Unbounded {
		return s.Explain(spec.Run(ctx, s, args))
	}
	ctx, cancel = s.Step(ctx)
	defer cancel()
	if err := spec.Run(ctx, s, args); err != nil {
		return s.Explain(err)
	}
	// Optional details fail silently, so an interrupted listing has no error of its own.
	return s.Explain(s.Cmd.Context().Err())
}

// Step bounds one exchange with the cluster.
func (s *Session) Step(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, s.Timeout)
}

// open creates the client; giveUp is called if no bootstrap server can be reached.
func (s *Session) open(ctx context.Context, giveUp context.CancelFunc) (err error) {
	s.Target, err = connect.Resolve(s.connection, s.contextName, s.Getenv)
	if err != nil {
		return err
	}
	options, err := s.Target.Options()
	if err != nil {
		return err
	}
	s.Warn(s.Target.Unused(s.Target.Given))
	s.Warn(s.Target.IgnoredScheme())
	servers, err := s.Target.WorkingServers(ctx)
	if err != nil {
		return err
	}
	s.reach = &reach{servers: len(servers), giveUp: giveUp, seeds: map[string]error{}, nodes: map[string]error{}}
	s.Client, err = kgo.NewClient(append(options, kgo.SeedBrokers(servers...),
		kgo.WithHooks(s.reach), kgo.SoftwareNameAndVersion(report.CommandsSoftware, softwareVersion(s.Version)), kgo.DisableClientMetrics(),
		kgo.RequestTimeoutOverhead(min(max(s.Timeout/3, 10*time.Second), 15*time.Minute)),
		// Retries end before the command does, so that the user sees the cluster's last error instead of a timeout.
		kgo.RetryTimeout(s.Timeout/2), kgo.MetadataMinAge(time.Second),
		kgo.RetryBackoffFn(func(tries int) time.Duration { return min(time.Duration(tries*tries)*25*time.Millisecond, time.Second) }),
	)...)
	s.Admin = kafkaadmin.New(s.Client)
	return err
}

// OpenOther returns a session with a second cluster, for the same run. The caller closes its client. giveUp is called if none of
// that cluster's bootstrap servers can be reached.
func (s *Session) OpenOther(ctx context.Context, giveUp context.CancelFunc, connection connect.Context, contextName string) (*Session, error) {
	other := &Session{Env: s.Env, Cmd: s.Cmd, Timeout: s.Timeout, connection: connection, contextName: contextName, confirmed: s.confirmed}
	// The environment names the first cluster, and must not stand in for a second one that lacks an address.
	other.Getenv = func(name string) string {
		if name == "CHANCERY_BOOTSTRAP_SERVER" {
			return ""
		}
		return s.Getenv(name)
	}
	if err := other.open(ctx, giveUp); err != nil {
		return nil, err
	}
	if err := other.resolveTenants(ctx, nil); err != nil {
		other.Client.Close()
		return nil, err
	}
	return other, nil
}

// Unreachable returns why no bootstrap server could be reached, or nil.
func (s *Session) Unreachable() error {
	cluster, _ := s.reach.failures()
	return cluster
}

// IgnoreConnectionFailures keeps failed connections from replacing the command's own error.
func (s *Session) IgnoreConnectionFailures() { s.reach = nil }

// softwareVersion keeps the characters that brokers accept.
func softwareVersion(version string) string {
	parts := strings.FieldsFunc(strings.ToLower(version), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	return cmp.Or(strings.Join(parts, "."), "unknown")
}

// Explain words an error for the user, with advice. If the cluster was never reached, that is the error.
func (s *Session) Explain(err error) error {
	if s.reach != nil {
		cluster, nodes := s.reach.failures()
		if cluster != nil && err != nil {
			return explained{cluster, connectAdvice(cluster, s.Target.Protocol())}
		}
		s.Warn(nodes)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.Canceled):
		return errors.New("interrupted")
	}
	reworded := fmt.Errorf("%s%.0w", tenantname.Message(err.Error()).Show(s.ShownTenants), err) // It wraps the error without repeating it.
	return explained{reworded, s.nextStep(err)}
}

// executes reports whether a run needs confirmation. A command with one of the flags --execute, --unclean and --cancel needs it only if
// that flag is set. One that takes patterns always does, because it changes plain names without --execute.
func (s *Session) executes(spec Command) bool {
	for _, name := range []string{"execute", "unclean", "cancel"} {
		if on, err := s.Cmd.Flags().GetBool(name); err == nil && !spec.Patterns {
			return on
		}
	}
	return true
}

func (s *Session) ask(ctx context.Context, spec Command) error {
	switch {
	case spec.Destructive && s.executes(spec):
		return s.Confirm(ctx)
	case spec.Risky && s.executes(spec):
		return s.ConfirmRisk(ctx)
	}
	return nil
}

// ConfirmRisk is Confirm for a change that destroys nothing, which a script may make without --confirm.
func (s *Session) ConfirmRisk(ctx context.Context) error {
	if s.confirmed == "" && !output.IsTerminal(s.Cmd.InOrStdin()) {
		return nil
	}
	return s.Confirm(ctx)
}

// Confirm asks for the name of a protected context, once.
func (s *Session) Confirm(ctx context.Context) error {
	name := s.Target.Context
	answer := s.confirmed
	switch {
	case s.DryRun:
		return nil
	case answer != "":
	case !s.Target.Protected:
		return nil
	case !output.IsTerminal(s.Cmd.InOrStdin()):
		return fmt.Errorf("context %q is protected: add --confirm %s", name, shell.Word(name))
	default:
		fmt.Fprintf(s.Cmd.ErrOrStderr(), "Context %q is protected. Type its name to go on: ", name)
		answer = readLine(ctx, s.Cmd.InOrStdin())
	}
	answer = strings.TrimSpace(answer)
	if answer != name {
		return fmt.Errorf("nothing was changed: the context is %q, not %q", name, answer)
	}
	s.confirmed = answer
	return nil
}

// readLine reads from a terminal. Unlike Interruptible it does not read ahead, which would swallow the answer to the next prompt.
func readLine(ctx context.Context, terminal io.Reader) string {
	typed := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(terminal).ReadString('\n')
		typed <- line
	}()
	select {
	case line := <-typed:
		return line
	case <-ctx.Done():
		return ""
	}
}

// Interruptible lets a read from a terminal or a pipe end with the context.
func Interruptible(ctx context.Context, in io.Reader) io.Reader {
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	go func() {
		_, err := io.Copy(w, in)
		w.CloseWithError(err)
	}()
	return r
}

// Suggest adds this run's connection flags to a command line, so that pasting it reaches the same cluster. Properties may be
// secret and are left out.
func (s *Session) Suggest(line string) string {
	c, _, err := s.Cmd.Root().Find(strings.Fields(strings.TrimPrefix(line, "chancery ")))
	if err != nil || c.Flags().Lookup("bootstrap-server") == nil || !strings.HasPrefix(line, c.CommandPath()) {
		return line
	}
	head := c.CommandPath()
	server := cmp.Or(s.connection.BootstrapServers, s.connection.Properties.Get("bootstrap.servers"))
	for _, flag := range [][2]string{{"--context", s.contextName}, {"-b", server}, {"--command-config", s.connection.CommandConfig}} {
		if flag[1] != "" {
			head += " " + flag[0] + " " + shell.Word(flag[1])
		}
	}
	return head + line[len(c.CommandPath()):]
}
