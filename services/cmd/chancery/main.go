// Command chancery is every service of Chancery, all of them in one process, and a playground of real processes.
//
// It owns the command line: flags, exit codes and what is printed. It must never put services together itself; that is
// services/app.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli"
	"chancery.example/chancery.git/services/cli/configs"
	"chancery.example/chancery.git/services/cli/help"
	"chancery.example/chancery.git/services/cli/servers"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/cli/tieringadmin"
)

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
	// exitDifferences is that of a check that found something to be repaired.
	exitDifferences = 3
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal starts a graceful shutdown; a second one kills the process.
	context.AfterFunc(ctx, stop)
	configs.WarnOfVariables(os.Stderr, os.Environ())
	os.Exit(execute(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

func execute(ctx context.Context, args []string, out, errOut io.Writer) int {
	root := rootCommand(args...)
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(errOut)
	command, err := root.ExecuteContextC(ctx)
	var failed session.Failure
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &failed):
		fmt.Fprintf(errOut, "%s: %v\n", command.CommandPath(), failed)
		if errors.Is(err, tieringadmin.ErrDifferences) || errors.Is(err, session.ErrFound) {
			return exitDifferences
		}
		return exitFailed
	default:
		fmt.Fprintf(errOut, "%v\nSee '%s --help'.\n", err, command.CommandPath())
		return exitUsage
	}
}

// rootCommand omits the client commands if args start a server, which would otherwise keep them on its heap for life.
func rootCommand(args ...string) *cobra.Command {
	root := &cobra.Command{
		Use:           "chancery",
		Short:         "A broker for Apache Kafka's protocol, split into services",
		Version:       versionText(),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          session.NoArgs,
		// It runs before every subcommand.
		PersistentPreRunE: func(c *cobra.Command, rest []string) error {
			if err := session.RefusePastedFlags(c, rest); err != nil {
				return err
			}
			return session.RefuseRepeatedFlags(c, args)
		},
		RunE: func(c *cobra.Command, _ []string) error {
			if err := c.Help(); err != nil {
				return session.Failed(err)
			}
			return errors.New("no command given")
		},
	}
	root.SetVersionTemplate("{{.Name}} {{.Version}}\n")
	root.SuggestionsMinimumDistance = 2
	root.Flags().SetInterspersed(false) // A mistyped command is the mistake to report, not the flags that follow it.
	root.Long = root.Short + `.

  chancery all                             run a broker on localhost:9092
  chancery produce demo --create hello     send a record
  chancery consume demo                    read it

Every command that changes a cluster takes --dry-run.
Exit codes: 0 success, 1 failure, 2 wrong command line, 3 a check found a problem.`
	env := session.Env{Version: version, Getenv: os.Getenv, CheckFile: servers.CheckFile}
	serve := servers.Commands(env)
	if len(args) == 0 || !slices.ContainsFunc(serve, func(c *cobra.Command) bool { return c.Name() == args[0] }) {
		root.AddCommand(cli.Commands(env)...)
	}
	root.AddCommand(serve...)
	root.AddCommand(servers.InitCommand(), servers.DeployCommand(version), servers.CertsCommand(), help.ManCommand(), versionCommand())
	help.GroupByTask(root)
	return root
}
