package cli

import (
	"context"

	"github.com/spf13/pflag"
)

// DryRunNote ends the output of a dry run that has found nothing wrong.
const DryRunNote = "This is a dry run: nothing was changed."

// DryRunFlag declares --dry-run, which every command that changes a cluster has. With it a command checks what it can, shows what
// it would do, and asks for no confirmation. It overrides --execute, so that it can be appended to any command line.
func DryRunFlag(f *pflag.FlagSet, dryRun *bool) {
	f.BoolVar(dryRun, "dry-run", false, "only check and show what would happen, and change nothing")
}

// changesCluster commands get --dry-run. Those with a preview obey it through session.execute, the others through session.dryRun.
func (c command) changesCluster() bool { return c.destructive || c.risky || c.asksItself || c.previews }

func notingDryRun(run runner) runner {
	return func(ctx context.Context, s *session, args []string) error {
		err := run(ctx, s, args)
		if err == nil && s.dryRun {
			s.note(DryRunNote)
		}
		return err
	}
}

// unlessDryRun makes a change that the cluster cannot check beforehand.
func (s *session) unlessDryRun(change func() error) error {
	if s.dryRun {
		return nil
	}
	return change()
}

// statusValid is the status of a change that was only checked.
const statusValid = "valid"

// status returns the word for a change that has succeeded, which a dry run must not claim.
func (s *session) status(done string) string {
	if s.dryRun {
		return statusValid
	}
	return done
}

// foreseen is for a refusal that a change is known to meet. It fails a dry run, and is only a warning in a preview.
func (s *session) foreseen(refusal error) error {
	if s.dryRun {
		return refusal
	}
	s.warn(refusal)
	return nil
}
