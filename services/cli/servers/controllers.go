package servers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/controllerd"
	"chancery.example/chancery.git/services/base/readiness"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/operations/controllerport"
)

// controllerCommand makes a command call the admin ports of controllers.
func controllerCommand(env session.Env, c *cobra.Command, run func(ctx context.Context, ports *session.PortCommand, args []string) error) *session.PortCommand {
	ports := env.PortCommand(c, session.Controllers, "admin `HOST:PORT` of the controller (admin.listeners)", nil)
	ports.Of = "a controller"
	c.Args = session.NoArgs
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := ports.Find(c.Context()); err != nil {
			return session.Failed(err)
		}
		return session.Failed(run(c.Context(), ports, args))
	}
	return ports
}

func controllerAt(p *session.PortCommand, address string) controllerport.Controller {
	return controllerport.Controller{Address: address, Keystore: p.Keystore, Truststore: p.Truststore}
}

// readyController returns one that can answer for the cluster. A single one says itself why it cannot.
func readyController(ctx context.Context, p *session.PortCommand) (controllerport.Controller, error) {
	if len(p.Addresses) == 1 {
		return controllerAt(p, p.Addresses[0]), nil
	}
	errs := p.Probe(ctx, p.Addresses, "/readyz")
	if i := slices.Index(errs, nil); i >= 0 {
		return controllerAt(p, p.Addresses[i]), nil
	}
	return controllerport.Controller{}, fmt.Errorf("no controller is ready:\n%w", errors.Join(errs...))
}

// waitingControllers returns the addresses of those that are to join.
func waitingControllers(ctx context.Context, p *session.PortCommand) (waiting []string, _ error) {
	if len(p.Addresses) == 1 {
		return p.Addresses, nil
	}
	errs := p.Probe(ctx, p.Addresses, "/readyz")
	for i, err := range errs {
		if errors.Is(err, readiness.Candidate) || errors.Is(err, readiness.FormerVoter) {
			waiting = append(waiting, p.Addresses[i])
		}
	}
	if len(waiting) == 0 {
		none := fmt.Errorf("none of the controllers at %s waits to join; start the new one first", strings.Join(p.Addresses, ", "))
		return nil, errors.Join(none, errors.Join(errs...))
	}
	return waiting, nil
}

func backupCommand(env session.Env) *cobra.Command {
	var to string
	c := &cobra.Command{Use: "backup --to FILE [--admin HOST:PORT]", Short: "Save the metadata of a running cluster, including its credentials"}
	controllerCommand(env, c, func(ctx context.Context, ports *session.PortCommand, _ []string) error {
		controller, err := readyController(ctx, ports)
		if err != nil {
			return err
		}
		return controller.Backup(ctx, c.OutOrStdout(), to)
	})
	requiredFile(c, &to, "to", "`FILE` to write, or - for standard output")
	return c
}

func joinCommand(env session.Env) *cobra.Command {
	var replace, dryRun bool
	c := &cobra.Command{Use: "join [--replace] [--admin HOST:PORT]", Short: "Make a controller that waits with an empty directory a voter"}
	c.Long = c.Short + ".\n\nA context with the admin certificate finds the controllers that wait, and they join one after the other."
	controllerCommand(env, c, func(ctx context.Context, ports *session.PortCommand, _ []string) error {
		waiting, err := waitingControllers(ctx, ports)
		switch {
		case err != nil:
			return err
		case replace && len(waiting) > 1: // One of them may only lack a mount.
			return fmt.Errorf("the controllers at %s all wait to join: name the one to replace with --admin", strings.Join(waiting, " and "))
		}
		join := controllerport.Controller.PreviewJoin
		if !dryRun {
			join = controllerport.Controller.Join
			err = ports.ConfirmRisk(ctx)
		}
		for _, address := range waiting {
			if err == nil {
				err = join(controllerAt(ports, address), ctx, c.OutOrStdout(), replace)
			}
		}
		return err
	}).MayAsk()
	c.Flags().BoolVar(&replace, "replace", false, "first remove the voter with the same node.id, whose disk is lost")
	return withDryRun(c, &dryRun)
}

func setPasswordCommand(env session.Env) *cobra.Command {
	var dryRun bool
	c := &cobra.Command{Use: "set-password USER [--admin HOST:PORT]", Short: "Set a user's password without a login, after the administrator's is lost"}
	c.Long = c.Short + ".\n\nIt asks for the password, or reads it from standard input, and creates the user if that is missing.\n" +
		"It needs the admin certificate. In a cluster without certificates, run it on a controller's machine, as root or as the service's user."
	controllerCommand(env, c, func(ctx context.Context, ports *session.PortCommand, args []string) error {
		if err := controllerd.CheckOwnUser(args[0]); err != nil {
			return session.AsUsage(err)
		}
		controller, err := readyController(ctx, ports)
		if err != nil {
			return err
		}
		ports.DryRun = dryRun
		if err := ports.ConfirmRisk(ctx); err != nil {
			return err
		}
		password, err := ports.ReadPassword(ctx)
		switch {
		case err != nil:
			return err
		case dryRun:
			return controller.PreviewPassword(ctx, c.OutOrStdout(), args[0])
		}
		return controller.SetPassword(ctx, c.OutOrStdout(), args[0], password)
	}).MayAsk()
	c.Args = cobra.ExactArgs(1)
	return withDryRun(c, &dryRun)
}
