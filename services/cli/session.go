package cli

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
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

const defaultTimeout = 30 * time.Second

// definition declares the flags of a command, and describes it.
type definition func(*pflag.FlagSet) command

// command describes a command. Its arguments are checked against use.
type command struct {
	use, short, long string
	aliases          []string
	// examples are command lines without the leading "chancery", unless they contain it.
	examples []string
	// formats replaces the usual choices of -o; the first is the default.
	formats []string
	// required are the flags that must be given.
	required []string
	// exclusive has flags of which the first cannot be combined with the others.
	exclusive []string
	// complete suggests the next argument.
	complete completer
	// unbounded commands apply --timeout to their steps themselves, with session.step.
	unbounded bool
	// destructive commands ask first in a protected context; risky ones do so only at a terminal.
	destructive, risky bool
	// asksItself commands call session.confirm or confirmRisk, because only their run can tell when.
	asksItself bool
	// cost finds out what run would destroy. It is shown first, so also before a prompt.
	cost func(ctx context.Context, s *session, args []string) (kafkaadmin.Cost, error)
	// previews commands change nothing without --execute. patterns commands need it only for what a pattern matches.
	previews, patterns bool
	// adminPort commands can also use the gateways' admin ports.
	adminPort bool
	// local commands have no connection flags and no client.
	local bool
	// adjust sets what only cobra knows.
	adjust func(*cobra.Command)
	run    runner
}

type runner func(ctx context.Context, s *session, args []string) error

// session is one run of a command. Its client connects on first use.
type session struct {
	Env
	cmd                            *cobra.Command
	flags                          connect.Context
	contextName, confirmed, format string
	timeout                        time.Duration
	execute, dryRun                bool
	port                           adminPort

	target       connect.Target
	reach        *reach
	client       *kgo.Client
	admin        *kafkaadmin.Admin
	shownTenants *tenantname.Tenants
}

func (e Env) build(define definition) *cobra.Command {
	c := &cobra.Command{Args: argsFromUse}
	s := &session{Env: e, cmd: c, timeout: defaultTimeout}
	f := c.Flags()
	f.SortFlags = false
	spec := define(f)
	c.Use = spec.use
	c.Short = spec.short
	c.Long = strings.TrimSpace(spec.short + ".\n\n" + spec.long)
	c.Aliases = spec.aliases
	if c.Name() == "list" {
		c.Aliases = []string{"ls"}
	}
	for _, example := range spec.examples {
		if !strings.Contains(example, "chancery ") {
			example = "chancery " + example
		}
		c.Example = strings.TrimPrefix(c.Example+"\n  "+example, "\n")
	}
	if spec.adminPort {
		s.port.add(c)
		spec.run = choosingPort(spec.run)
	}
	if spec.previews {
		f.BoolVar(&s.execute, "execute", false, "make the change, instead of showing a preview")
	}
	if spec.patterns {
		f.BoolVar(&s.execute, "execute", false, "change what a pattern with * or ? matches, instead of showing a preview")
	}
	if spec.changesCluster() {
		DryRunFlag(f, &s.dryRun)
		spec.run = notingDryRun(spec.run)
	}
	if spec.destructive || spec.risky || spec.asksItself {
		f.StringVar(&s.confirmed, "confirm", "", "the `NAME` of a protected context, in place of the prompt")
	}
	formats := spec.formats
	if formats == nil {
		formats = []string{formatTable, formatWide, formatJSON, formatYAML, formatName}
	}
	s.format = formats[0]
	choiceFlag(f, &s.format, "output", "o", "output `FORMAT`", formats...)
	if spec.formats == nil {
		markCommon(f, "output")
	}
	if !spec.local {
		f.VisitAll(acceptTenantNames)
		s.addClusterFlags(f)
	}
	s.addCompletions(spec.complete)
	c.SetUsageFunc(writeUsage)
	c.SetFlagErrorFunc(explainFlagError)
	c.RunE = func(c *cobra.Command, args []string) error { return Failed(s.run(c.Context(), spec, args)) }
	if spec.adjust != nil {
		spec.adjust(c)
	}
	return c
}

func (s *session) run(ctx context.Context, spec command, args []string) error {
	if s.timeout <= 0 {
		return usagef("--timeout %v: expected a positive duration, such as 30s", s.timeout)
	}
	// An unset shell variable must not select another cluster or all of one, or drop the way back.
	for _, name := range []string{"bootstrap-server", "command-config", "context", "save", "tenant", "group", "queue", "owner", "link"} {
		if f := s.cmd.Flags().Lookup(name); !spec.local && f != nil && f.Changed && f.Value.Type() == "string" && f.Value.String() == "" {
			return usagef("--%s is empty", name)
		}
	}
	if err := cmp.Or(s.require(spec.required...), s.exclusive(spec.exclusive...), s.checkNoneEmpty(spec, args), s.checkNoDryRunAfterDash(spec, args)); err != nil {
		return err
	}
	s.warnOfFlagsAfterDash(args)
	s.cmd.Flags().Visit(func(f *pflag.Flag) { s.noteReadings(f.Annotations[readingAnnotation]...) })
	s.execute = s.execute && !s.dryRun
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if spec.local {
		return s.explain(spec.run(ctx, s, args))
	}
	if err := s.open(ctx, cancel); err != nil {
		return s.explain(err)
	}
	defer s.client.Close()
	if err := s.resolveTenants(ctx, args); err != nil {
		return s.explain(err)
	}
	if spec.cost != nil {
		s.showCost(ctx, func(ctx context.Context) (kafkaadmin.Cost, error) { return spec.cost(ctx, s, args) })
	}
	if err := s.ask(ctx, spec); err != nil {
		return err
	}
	if spec.unbounded {
		return s.explain(spec.run(ctx, s, args))
	}
	ctx, cancel = s.step(ctx)
	defer cancel()
	runErr := spec.run(ctx, s, args)
	// Optional details fail silently, so an interrupted listing has no error of its own.
	return s.explain(cmp.Or(runErr, s.cmd.Context().Err()))
}

// step bounds one exchange with the cluster.
func (s *session) step(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, s.timeout)
}

// open creates the client; giveUp is called if no bootstrap server can be reached.
func (s *session) open(ctx context.Context, giveUp context.CancelFunc) (err error) {
	s.target, err = connect.Resolve(s.flags, s.contextName, s.Getenv)
	if err != nil {
		return err
	}
	options, err := s.target.Options()
	if err != nil {
		return err
	}
	s.warn(s.target.Unused(s.target.Given))
	s.warn(s.target.IgnoredScheme())
	servers, err := s.target.WorkingServers(ctx)
	if err != nil {
		return err
	}
	s.reach = &reach{servers: len(servers), giveUp: giveUp, seeds: map[string]error{}, nodes: map[string]error{}}
	s.client, err = kgo.NewClient(append(options, kgo.SeedBrokers(servers...),
		kgo.WithHooks(s.reach), kgo.SoftwareNameAndVersion(report.CommandsSoftware, softwareVersion(s.Version)), kgo.DisableClientMetrics(),
		kgo.RequestTimeoutOverhead(min(max(s.timeout/3, 10*time.Second), 15*time.Minute)),
		// Retries end before the command does, so that the user sees the cluster's last error instead of a timeout.
		kgo.RetryTimeout(s.timeout/2), kgo.MetadataMinAge(time.Second),
		kgo.RetryBackoffFn(func(tries int) time.Duration { return min(time.Duration(tries*tries)*25*time.Millisecond, time.Second) }),
	)...)
	s.admin = kafkaadmin.New(s.client)
	return err
}

// softwareVersion keeps the characters that brokers accept.
func softwareVersion(version string) string {
	parts := strings.FieldsFunc(strings.ToLower(version), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	return cmp.Or(strings.Join(parts, "."), "unknown")
}

func (s *session) explain(err error) error {
	if s.reach != nil {
		cluster, nodes := s.reach.failures()
		if cluster != nil && err != nil {
			return explained{cluster, connectAdvice(cluster, s.target.Protocol())}
		}
		s.warn(nodes)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.Canceled):
		return errors.New("interrupted")
	}
	reworded := fmt.Errorf("%s%.0w", tenantname.Message(err.Error()).Show(s.shownTenants), err) // It wraps the error without repeating it.
	return explained{reworded, s.nextStep(err)}
}

// executes reports whether the command is going to change something, and not only show a preview.
func (s *session) executes(spec command) bool {
	for _, name := range []string{"execute", "unclean", "cancel"} {
		if on, err := s.cmd.Flags().GetBool(name); err == nil && !spec.patterns {
			return on
		}
	}
	return true
}

func (s *session) ask(ctx context.Context, spec command) error {
	switch {
	case spec.destructive && s.executes(spec):
		return s.confirm(ctx)
	case spec.risky && s.executes(spec):
		return s.confirmRisk(ctx)
	}
	return nil
}

// confirmRisk is confirm for a change that destroys nothing, which a script may make without --confirm.
func (s *session) confirmRisk(ctx context.Context) error {
	if s.confirmed == "" && !isTerminal(s.cmd.InOrStdin()) {
		return nil
	}
	return s.confirm(ctx)
}

// confirm asks for the name of a protected context, once.
func (s *session) confirm(ctx context.Context) error {
	name := s.target.Context
	answer := s.confirmed
	switch {
	case s.dryRun:
		return nil
	case answer != "":
	case !s.target.Protected:
		return nil
	case !isTerminal(s.cmd.InOrStdin()):
		return fmt.Errorf("context %q is protected: add --confirm %s", name, shell.Word(name))
	default:
		fmt.Fprintf(s.cmd.ErrOrStderr(), "Context %q is protected. Type its name to go on: ", name)
		answer = readLine(ctx, s.cmd.InOrStdin())
	}
	answer = strings.TrimSpace(answer)
	if answer != name {
		return fmt.Errorf("nothing was changed: the context is %q, not %q", name, answer)
	}
	s.confirmed = answer
	return nil
}

// readLine reads from a terminal. Unlike interruptible it does not read ahead, which would swallow the answer to the next prompt.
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

// interruptible lets a read from a terminal or a pipe end with the context.
func interruptible(ctx context.Context, in io.Reader) io.Reader {
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	go func() {
		_, err := io.Copy(w, in)
		w.CloseWithError(err)
	}()
	return r
}

// suggest adds this run's connection flags to a command line, so that pasting it reaches the same cluster. Properties may be
// secret and are left out.
func (s *session) suggest(line string) string {
	c, _, err := s.cmd.Root().Find(strings.Fields(strings.TrimPrefix(line, "chancery ")))
	if err != nil || c.Flags().Lookup("bootstrap-server") == nil || !strings.HasPrefix(line, c.CommandPath()) {
		return line
	}
	head := c.CommandPath()
	server := cmp.Or(s.flags.BootstrapServers, s.flags.Properties.Get("bootstrap.servers"))
	for _, flag := range [][2]string{{"--context", s.contextName}, {"-b", server}, {"--command-config", s.flags.CommandConfig}} {
		if flag[1] != "" {
			head += " " + flag[0] + " " + shell.Word(flag[1])
		}
	}
	return head + line[len(c.CommandPath()):]
}
