package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

// costTimeout bounds the search for a cost, which comes on top of --timeout.
const costTimeout = 10 * time.Second

// showCost says what a command is about to destroy. It never fails, and writes to standard error so that scripts get the same output.
// An error of measure other than a timeout is left to the command, which meets it again.
func (s *session) showCost(ctx context.Context, measure func(context.Context) (kafkaadmin.Cost, error)) {
	step, cancel := context.WithTimeout(ctx, min(s.timeout, costTimeout))
	defer cancel()
	cost, err := measure(step)
	if ctx.Err() != nil {
		return
	}
	lines := cost.Lines(s.shownTenants)
	if len(lines) > 0 {
		servers, _ := s.target.Servers() // The session has checked them.
		where := strings.Join(servers, ",")
		if s.target.Context != "" {
			where += fmt.Sprintf(", context %q", s.target.Context)
		}
		s.say("%s at %s:", cost.Heading(), where)
	}
	for _, line := range lines {
		s.say("  %s", line)
	}
	if err != nil && (step.Err() != nil || errors.Is(err, errCostUnknown)) {
		s.say("warning: %v, or a part of it is", errCostUnknown)
	}
}

// errCostUnknown marks a failure that only the search for a cost meets.
var errCostUnknown = errors.New("the data loss is unknown")

// onlyForCost marks the error of a request that the command itself does not make.
func onlyForCost(err error) error {
	if err == nil {
		return nil
	}
	return errors.Join(errCostUnknown, err)
}

func internalFlag(f *pflag.FlagSet) *bool {
	return f.Bool("internal", false, "allow an internal topic, although the cluster keeps its own state there")
}

// checkInternal refuses internal topics without --internal.
func checkInternal(allowed bool, topics []string) error {
	if err := kafkaadmin.CheckOrdinary(topics...); err != nil && !allowed {
		return fmt.Errorf("nothing was changed: %w; add --internal if that is meant", err)
	}
	return nil
}
