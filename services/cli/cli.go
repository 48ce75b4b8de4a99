// Package cli holds the commands that act as a Kafka client: their flags, help and output. What they do to a cluster is in
// kafkaadmin, browse and diagnose. It must never print a name or a record to a terminal unescaped, or put anything but the
// result on standard output.
package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// Env is what the commands need from their process, beside cobra's streams.
type Env struct {
	Version string
	Getenv  func(string) string
}

// Commands returns the top-level client commands.
func (e Env) Commands() []*cobra.Command {
	return []*cobra.Command{
		e.topics(), e.produce(), e.consume(), e.groups(), e.configs(), e.transactions(), e.nodes(), e.balancer(), e.clients(),
		e.acls(), e.users(), e.tokens(), e.quotas(), e.tenants(), e.policies(), e.schemas(), e.links(), e.mirrors(),
		e.apply(), e.export(), e.perf(), e.diagnose(), e.runbook(), e.bundle(), e.contexts(),
	}
}

// noun is a command that only holds others. It also answers to its singular.
func noun(name, short string, verbs ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: name, Aliases: []string{strings.TrimSuffix(name, "s")}, Short: short, Args: NoArgs, SuggestionsMinimumDistance: 2}
	c.RunE = func(c *cobra.Command, _ []string) error { return Failed(c.Help()) }
	// A mistyped verb is the mistake to report, not the flags that follow it.
	c.Flags().SetInterspersed(false)
	c.SetFlagErrorFunc(explainFlagError)
	for _, verb := range verbs {
		if verb.Name() == "list" {
			verb.Aliases = append(verb.Aliases, "ls")
		}
	}
	c.AddCommand(verbs...)
	return c
}

// explainFlagError covers the habits of Kafka's tools (topics --list), and names that start with a dash.
func explainFlagError(c *cobra.Command, err error) error {
	switch {
	case c.HasSubCommands():
		return fmt.Errorf("missing command: want %s", oneOf(mapped(children(c), (*cobra.Command).Name)))
	case strings.HasPrefix(err.Error(), "unknown shorthand flag"):
		return fmt.Errorf("%w; an argument that starts with a dash goes after --", err)
	}
	return err
}

// NoArgs refuses arguments to a command that takes none: most likely a subcommand was meant.
func NoArgs(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	text := fmt.Sprintf("unknown command %q for %q", args[0], c.CommandPath())
	if near := c.SuggestionsFor(args[0]); len(near) > 0 {
		text += ", did you mean " + strings.Join(near, " or ") + "?"
	}
	return errors.New(text)
}

// argsFromUse checks the arguments against the usage line, where they are NAME, [NAME], NAME... or [NAME...], before any flags.
func argsFromUse(c *cobra.Command, args []string) error {
	most := 0
	for i, word := range strings.Fields(c.Use)[1:] {
		if strings.HasPrefix(strings.TrimLeft(word, "[("), "-") {
			break
		}
		if word[0] != '[' && i >= len(args) {
			return fmt.Errorf("missing %s: want %s", strings.TrimSuffix(word, "..."), c.UseLine())
		}
		if most++; strings.HasSuffix(strings.TrimSuffix(word, "]"), "...") {
			most += len(args)
		}
	}
	if len(args) > most {
		return fmt.Errorf("unexpected argument %q: want %s", args[most], c.UseLine())
	}
	return nil
}
