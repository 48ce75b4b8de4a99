package fsck

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// lostSegment is a missing or damaged segment, with its line of the report.
type lostSegment struct {
	entry remotestate.Entry
	tieringclient.Difference
}

func (l *lostSegment) addDetail(text string) { l.Detail = withDetail(l.Detail, text) }

func withDetail(detail, text string) string { return strings.TrimPrefix(detail+"; "+text, "; ") }

// repair reports a partition's lost segments, and restores them or gives them up as far as the options allow. It takes them all at
// once, because a range is given up with one change.
func (c *check) repair(ctx context.Context, owned metashards.Shard, lost []lostSegment) {
	byMayForget := map[bool][]*lostSegment{}
	for i := range lost {
		l := &lost[i]
		if e := l.entry; remotestate.IsPlaceholder(e.SizeBytes) {
			l.Bytes = 0
			l.addDetail(fmt.Sprintf("it stands for the segments with offsets %d-%d, whose names were lost with their index object", e.StartOffset, e.EndOffset))
		}
		// A placeholder's objects are orphans when they are put back, so they are adopted before any orphan is discarded.
		mustAdopt := c.options.ForgetOrphans && remotestate.IsPlaceholder(l.entry.SizeBytes)
		if _, mayForget := c.forgetFlag(l.Kind); mayForget || mustAdopt || c.options.Repair || c.options.AcceptOlder {
			byMayForget[mayForget] = append(byMayForget[mayForget], l)
		}
	}
	c.repairTogether(ctx, owned, byMayForget[false], false)
	c.repairTogether(ctx, owned, byMayForget[true], true)
	for _, l := range lost {
		c.report.Differences = append(c.report.Differences, l.Difference)
	}
}

// forgetFlag returns the flag that gives up a kind of difference.
func (c *check) forgetFlag(kind string) (name string, isSet bool) {
	if kind == "missing" {
		return "--forget-missing", c.options.ForgetMissing
	}
	return "--forget-damaged", c.options.ForgetDamaged
}

func (c *check) repairTogether(ctx context.Context, owned metashards.Shard, lost []*lostSegment, mayForget bool) {
	entries := make([]remotestate.Entry, len(lost))
	for i, l := range lost {
		entries[i] = l.entry
	}
	for i, outcome := range c.deps.Passes.Repair(ctx, owned, entries, passes.Consent{Forget: mayForget, AcceptOlder: c.options.AcceptOlder}) {
		switch l := lost[i]; {
		case errors.Is(outcome.Err, keeper.ErrNoReplica):
			flag, _ := c.forgetFlag(l.Kind)
			l.addDetail(fmt.Sprintf("%s; %s discards them", outcome.Err, flag))
		case errors.Is(outcome.Err, keeper.ErrOnlyOlder):
			l.addDetail(outcome.Err.Error())
		case outcome.Err != nil:
			c.failed(fmt.Errorf("repair segment %s of %s: %w", l.entry.ID, l.entry.Topic, outcome.Err))
		default:
			l.Repaired = true
			l.addDetail(outcome.Done)
		}
	}
}
