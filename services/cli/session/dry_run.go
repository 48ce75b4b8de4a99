package session

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/manifest"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// DryRunNote ends the output of a dry run that has found nothing wrong.
const DryRunNote = "This is a dry run: nothing was changed."

// DryRunFlag declares --dry-run, which every command that changes a cluster has. With it a command checks what it can, shows what
// it would do, and asks for no confirmation. It overrides --execute, so that it can be appended to any command line.
func DryRunFlag(f *pflag.FlagSet, dryRun *bool) {
	f.BoolVar(dryRun, "dry-run", false, "only check and show what would happen, and change nothing")
}

// demandsOf returns what a command's own dry run does not find out: the standing that the user needs, and what nobody can tell
// beforehand. The commands that it does not list have the cluster validate their request.
func demandsOf(command string) (needed kafkaadmin.Standing, unchecked string) {
	switch command {
	case "users set", "users delete", "acls add", "acls delete":
		return kafkaadmin.AccessAdmin, ""
	case "policies set", "policies remove":
		return kafkaadmin.TenantAdmin, ""
	case "nodes elect-leaders", "nodes unregister", "nodes remove-controller", "nodes relocate", "nodes undrain", "topics recopy",
		"balancer pause", "balancer resume", "balancer release", "balancer cancel":
		return kafkaadmin.Operator, ""
	case "nodes reassign", "nodes drain", "nodes resize", "nodes balance", "topics set-replicas":
		return kafkaadmin.Operator, manifest.UncheckedInMoves
	case "nodes reassignments", "balancer mode", "transactions abort", "recovery purge", "recovery confirm":
		return kafkaadmin.Anybody, "this user's permissions on the cluster"
	case "groups delete", "groups delete-offsets":
		return kafkaadmin.Writer, "permissions other than Delete on a classic group"
	case "groups remove-members", "consume":
		return kafkaadmin.Anybody, "Read on the group"
	case "mirrors promote":
		return kafkaadmin.Anybody, "whether the source lets the link fence its topics, which a read-only tenant does not"
	case "transactions terminate":
		return kafkaadmin.Anybody, "Write on the transactional id"
	case "tokens create":
		return kafkaadmin.Writer, "CreateTokens on another owner, and a tenant's max.tokens"
	case "tokens renew", "tokens expire":
		return kafkaadmin.Anybody, "that you are the token's owner or one of its renewers, which even a super user must be"
	case "schemas register", "schemas set-level", "schemas delete", "schemas import":
		return kafkaadmin.Anybody, manifest.UncheckedInRegistry
	case "produce", "perf produce", "perf consume", "perf latency":
		return kafkaadmin.Anybody, "schema validation, the number of replicas in sync, a promotion's fence, and a tenant's limits on storage"
	case "topics copy":
		return kafkaadmin.Anybody, "the permissions on the copy's group and transactional id, schema validation, a promotion's fence, and a tenant's limits on storage"
	}
	return kafkaadmin.Anybody, ""
}

func notingDryRun(run Runner) Runner {
	return func(ctx context.Context, s *Session, args []string) error {
		if !s.DryRun {
			return run(ctx, s, args)
		}
		needed, unchecked := demandsOf(strings.TrimPrefix(s.Cmd.CommandPath(), s.Cmd.Root().Name()+" "))
		var forecast kafkaadmin.Forecast
		if !s.Port.Used() { // An admin port has its own access rules.
			step, cancel := s.Step(ctx)
			defer cancel()
			forecast = s.Admin.ForeseeStanding(step, needed)
		}
		if err := s.HandlePrecheck(forecast); err != nil {
			return err
		}
		if err := run(ctx, s, args); err != nil {
			return err
		}
		if unchecked != "" {
			s.sayUnchecked(unchecked)
		}
		s.Note(DryRunNote)
		return nil
	}
}

// HandlePrecheck returns a forecast's refusal. Without one, a dry run says what it has not checked.
func (s *Session) HandlePrecheck(f kafkaadmin.Forecast) error {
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
