package session

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/kafka/configcheck"
)

// Env is what the commands need from their process, beside cobra's streams.
type Env struct {
	Version string
	Getenv  func(string) string
	// CheckFile judges a properties file as a service would, and fails if that would not start.
	CheckFile func(service, path string, container bool) ([]configcheck.Verdict, error)
}

// definition declares the flags of a command, and describes it.
type definition func(*pflag.FlagSet) Command

// Command describes a command. Its arguments are checked against Use.
type Command struct {
	Use, Short, Long string
	Aliases          []string
	// Examples are command lines without the leading "chancery", unless they contain it.
	Examples []string
	// Formats replaces the usual choices of -o; the first is the default.
	Formats []string
	// Required are the flags that must be given.
	Required []string
	// Exclusive has flags of which the first cannot be combined with the others.
	Exclusive []string
	// Complete suggests the next argument.
	Complete Completer
	// Unbounded commands apply --timeout to their steps themselves, with Session.Step.
	Unbounded bool
	// Destructive commands ask first in a protected context; Risky ones do so only at a terminal.
	Destructive, Risky bool
	// AsksItself commands call Session.Confirm or ConfirmRisk, because only their run can tell when.
	AsksItself bool
	// Cost finds out what Run would destroy. It is shown first, so also before a prompt.
	Cost func(ctx context.Context, s *Session, args []string) (kafkaadmin.Cost, error)
	// Previews commands change nothing without --execute. Patterns commands need it only for what a pattern matches.
	Previews, Patterns bool
	// RequiredRole is what a dry run demands of the user. A command needs none if its dry run has the cluster validate the request.
	RequiredRole kafkaadmin.RequiredRole
	// Unchecked is what else may refuse the change, and nobody can tell beforehand. A dry run ends by saying so.
	Unchecked string
	// AdminPort commands can also use the gateways' admin ports.
	AdminPort bool
	// Local commands have no connection flags and no client.
	Local bool
	// Adjust sets what only cobra knows.
	Adjust func(*cobra.Command)
	Run    Runner
}

// changesCluster commands get --dry-run. Those with a preview obey it through Session.Execute, the others through Session.DryRun.
func (c Command) changesCluster() bool { return c.Destructive || c.Risky || c.AsksItself || c.Previews }

// Runner is the body of a command.
type Runner func(ctx context.Context, s *Session, args []string) error

// Build makes a command of a definition, and adds the flags that commands have in common.
func (e Env) Build(define definition) *cobra.Command {
	c := &cobra.Command{Args: ArgsFromUse}
	s := &Session{Env: e, Cmd: c, Timeout: defaultTimeout}
	f := c.Flags()
	f.SortFlags = false
	spec := define(f)
	f.VisitAll(flags.ReadAsForms)
	c.Use = spec.Use
	c.Short = spec.Short
	c.Long = strings.TrimSpace(spec.Short + ".\n\n" + spec.Long)
	c.Aliases = spec.Aliases
	if c.Name() == "list" {
		c.Aliases = []string{"ls"}
	}
	for _, example := range spec.Examples {
		if !strings.Contains(example, "chancery ") {
			example = "chancery " + example
		}
		c.Example = strings.TrimPrefix(c.Example+"\n  "+example, "\n")
	}
	if spec.AdminPort {
		s.Port.add(c)
		spec.Run = choosingPort(spec.Run)
	}
	if spec.Previews {
		f.BoolVar(&s.Execute, "execute", false, "make the change, instead of showing a preview")
	}
	if spec.Patterns {
		f.BoolVar(&s.Execute, "execute", false, "change what a pattern with * or ? matches, instead of showing a preview")
	}
	if spec.changesCluster() {
		DryRunFlag(f, &s.DryRun)
		spec.Run = notingDryRun(spec)
	}
	if spec.Destructive || spec.Risky || spec.AsksItself {
		s.addConfirmFlag(f)
	}
	formats := spec.Formats
	if formats == nil {
		formats = []string{output.FormatTable, output.FormatWide, output.FormatJSON, output.FormatYAML, output.FormatName}
	}
	s.Format = formats[0]
	flags.Choice(f, &s.Format, "output", "o", "output `FORMAT`", formats...)
	if spec.Formats == nil {
		markCommon(f, "output")
	}
	if !spec.Local {
		f.VisitAll(acceptTenantNames)
		s.addClusterFlags(f)
	}
	s.addCompletions(spec.Complete)
	c.SetUsageFunc(writeUsage)
	c.SetFlagErrorFunc(explainFlagError)
	c.RunE = func(c *cobra.Command, args []string) error { return Failed(s.run(c.Context(), spec, args)) }
	if spec.Adjust != nil {
		spec.Adjust(c)
	}
	return c
}

func (s *Session) addConfirmFlag(f *pflag.FlagSet) {
	f.StringVar(&s.confirmed, "confirm", "", "the `NAME` of a protected context, in place of the prompt")
}

// Noun is a command that only holds others. It also answers to its singular.
func (e Env) Noun(name, short string, verbs ...definition) *cobra.Command {
	c := &cobra.Command{Use: name, Aliases: []string{strings.TrimSuffix(name, "s")}, Short: short, Args: NoArgs, SuggestionsMinimumDistance: 2}
	c.RunE = func(c *cobra.Command, _ []string) error { return Failed(c.Help()) }
	// A mistyped verb is the mistake to report, not the flags that follow it.
	c.Flags().SetInterspersed(false)
	c.SetFlagErrorFunc(explainFlagError)
	c.AddCommand(output.Map(verbs, e.Build)...)
	return c
}
