package session

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// This file has what commands need to fail before they change anything. A dry run is asked for with --dry-run, and fails if the change
// is known to be refused. A preview is what some commands show without --execute, and only warns of that. A precheck is what the client
// can predict of the cluster's answer. An objection is the client's own refusal or warning about something that the cluster would
// accept.

// DryRunNote ends the output of a dry run that has found nothing wrong.
const DryRunNote = "This is a dry run: nothing was changed."

// DryRunFlag declares --dry-run, which every command that changes a cluster has. With it a command checks what it can, shows what
// it would do, and asks for no confirmation. It overrides --execute, so that it can be appended to any command line.
func DryRunFlag(f *pflag.FlagSet, dryRun *bool) {
	f.BoolVar(dryRun, "dry-run", false, "only check and show what would happen, and change nothing")
}

// notingDryRun wraps a command's Run. In a dry run it checks the user's role before, and says what is left unchecked after.
func notingDryRun(spec Command) Runner {
	return func(ctx context.Context, s *Session, args []string) error {
		if !s.DryRun {
			return spec.Run(ctx, s, args)
		}
		var precheck kafkaadmin.Precheck
		if !s.Port.Used() { // An admin port has its own access rules.
			step, cancel := s.Step(ctx)
			defer cancel()
			precheck = s.Admin.PrecheckRole(step, spec.RequiredRole)
		}
		if err := s.HandlePrecheck(precheck); err != nil {
			return err
		}
		if err := spec.Run(ctx, s, args); err != nil {
			return err
		}
		if spec.Unchecked != "" {
			s.sayUnchecked(spec.Unchecked)
		}
		s.Note(DryRunNote)
		return nil
	}
}

// HandlePrecheck returns a precheck's refusal. Without one, a dry run says what it has not checked.
func (s *Session) HandlePrecheck(f kafkaadmin.Precheck) error {
	if f.Refusal == nil && s.DryRun {
		for _, what := range f.Unchecked {
			s.sayUnchecked(what)
		}
	}
	return f.Refusal
}

// HandleObjections returns the refusals, or else shows the warnings.
func (s *Session) HandleObjections(all ...kafkaadmin.Objection) error {
	distinct := func(of func(kafkaadmin.Objection) error) error {
		texts := lists.Pick(all, func(o kafkaadmin.Objection) (string, bool) { return fmt.Sprint(of(o)), of(o) != nil })
		return errors.Join(output.Map(lists.Distinct(texts), errors.New)...)
	}
	if err := distinct(func(o kafkaadmin.Objection) error { return o.Refusal }); err != nil {
		return err
	}
	s.Warn(distinct(func(o kafkaadmin.Objection) error { return o.Warning }))
	return nil
}

// HandleObjectionsInPreview is HandleObjections for a command with a preview, which still shows what it would do.
func (s *Session) HandleObjectionsInPreview(all ...kafkaadmin.Objection) error {
	refusal := s.HandleObjections(all...)
	if s.Execute {
		return refusal
	}
	return s.FailDryRunOrWarn(refusal)
}

// UnlessDryRun makes a change that the cluster cannot check beforehand.
func (s *Session) UnlessDryRun(change func() error) error {
	if s.DryRun {
		return nil
	}
	return change()
}

// StatusValid is the status of a change that was only checked.
const StatusValid = "valid"

// Status returns the word for a change that has succeeded, which a dry run must not claim.
func (s *Session) Status(done string) string {
	if s.DryRun {
		return StatusValid
	}
	return done
}

// FailDryRunOrWarn is for a refusal that a change is known to meet. It fails a dry run, and is only a warning in a preview.
func (s *Session) FailDryRunOrWarn(refusal error) error {
	if s.DryRun {
		return refusal
	}
	s.Warn(refusal)
	return nil
}

func (s *Session) sayUnchecked(what string) { s.Say("Not checked: %s.", tenantname.Message(what)) }
