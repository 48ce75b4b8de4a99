package session

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/output"
)

// The cost of a command is the data that it would destroy: records and committed offsets. This file shows it before the command runs,
// and asks a person at a terminal for consent where a change cannot be undone.

// CostTimeout bounds the search for a cost, which comes on top of --timeout.
const CostTimeout = 10 * time.Second

// ShowCost says what a command is about to destroy. It never fails, and writes to standard error so that scripts get the same output.
// An error of measure other than a timeout is left to the command, which meets it again.
func (s *Session) ShowCost(ctx context.Context, measure func(context.Context) (kafkaadmin.Cost, error)) kafkaadmin.Cost {
	step, cancel := context.WithTimeout(ctx, min(s.Timeout, CostTimeout))
	defer cancel()
	cost, err := measure(step)
	if ctx.Err() != nil {
		return cost
	}
	if err != nil && (step.Err() != nil || errors.Is(err, errCostUnknown)) {
		cost.Incomplete = true
	}
	lines := cost.Lines(s.ShownTenants)
	if len(lines) > 0 {
		servers, _ := s.Target.Servers() // The session has checked them.
		where := strings.Join(servers, ",")
		if s.Target.Context != "" {
			where += fmt.Sprintf(", context %q", s.Target.Context)
		}
		s.Say("%s at %s:", cost.Heading(), where)
	}
	for _, line := range lines {
		s.Say("  %s", line)
	}
	return cost
}

// HasPerson reports whether somebody sees the warnings, and can answer.
func (s *Session) HasPerson() bool {
	return output.IsTerminal(s.Cmd.InOrStdin()) && output.IsTerminal(s.Cmd.ErrOrStderr())
}

// ConfirmLoss asks a person before a config destroys records. It asks neither a script, nor someone who has confirmed the context.
func (s *Session) ConfirmLoss(ctx context.Context, cost kafkaadmin.Cost) error {
	if !cost.NeedsConsent() {
		return nil
	}
	return s.ConfirmLasting(ctx, "delete")
}

// ConfirmLasting has a person type a word before a change that cannot be undone.
func (s *Session) ConfirmLasting(ctx context.Context, word string) error {
	if !s.HasPerson() || s.DryRun || s.confirmed != "" {
		return nil
	}
	fmt.Fprintf(s.Cmd.ErrOrStderr(), "This cannot be undone. Type %s to go on: ", word)
	if strings.TrimSpace(readLine(ctx, s.Cmd.InOrStdin())) != word {
		return errors.New("nothing was changed")
	}
	return nil
}

// NoteReadings tells the user how values were understood where that may be a surprise, such as the zone of a date. Empty readings are
// left out.
func (s *Session) NoteReadings(readings ...string) {
	for _, reading := range readings {
		if reading != "" {
			s.Note("%s.", reading)
		}
	}
}

// errCostUnknown marks a failure that only the search for a cost meets.
var errCostUnknown = errors.New("the data loss is unknown")

// OnlyForCost marks the error of a request that the command itself does not make.
func OnlyForCost(err error) error {
	if err == nil {
		return nil
	}
	return errors.Join(errCostUnknown, err)
}

// InternalFlag declares --internal, whose value CheckInternal takes.
func InternalFlag(f *pflag.FlagSet) *bool {
	return f.Bool("internal", false, "allow an internal topic, although the cluster keeps its own state there")
}

// CheckInternal refuses internal topics without --internal.
func CheckInternal(allowed bool, topics []string) error {
	if err := kafkaadmin.CheckOrdinary(topics...); err != nil && !allowed {
		return fmt.Errorf("nothing was changed: %w; add --internal if that is meant", err)
	}
	return nil
}
