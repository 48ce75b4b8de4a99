package compare

import (
	"context"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/kafka/report"
)

// reversal decides what an old primary keeps of a partition, and what it copies again.
type reversal struct {
	// past is what the new primary remembers of its time as a mirror. It has only the overrides that differ here.
	past *mirror.Topic
	// protected and tiered are about the local topic.
	protected, tiered bool
}

// becomesArchive reports whether a topic has a retention of its own once the controller has reversed it. Its configs then count as the
// source's, also those that were changed since its last mirror ended. Only that mirror's overrides and the link's remain.
func becomesArchive(state *mirror.Topic, link *mirror.Link, configs map[string]string) bool {
	return slices.ContainsFunc(mirror.RetentionKeys, func(key string) bool {
		value, set := configs[key]
		return set && (slices.Contains(state.Overridden, key) || link.Configs[key] == value)
	})
}

// review completes a comparison that has the offsets of both logs.
func (r reversal) review(ctx context.Context, log Local, c *report.Comparison) error {
	c.SourceRetention = r.past.OwnRetention()
	c.OnlyHere = c.StartOffset < min(c.SourceStart, c.CommonOffset) && (r.protected || !r.hadAll(c))
	cut := c.CommonOffset
	follows := !c.KeepsOlder && len(c.SourceRetention) == 0
	if first := max(c.SourceStart, c.SkippedBelow); first < c.StartOffset && follows && !r.protected {
		cut = min(cut, first) // A log cannot grow at its start.
	} else if r.tiered && c.SourceEnded != nil && len(c.SourceEnded.Aborted) > 0 && cut <= c.SourceEnded.Offset {
		var err error
		if cut, err = beforeAborts(ctx, log, c); err != nil {
			return fmt.Errorf("the aborted transactions cannot be read: %w", err)
		}
	}
	if cut < c.CommonOffset {
		c.CopyFrom = &cut
	}
	return nil
}

// hadAll reports whether the new primary had all of this log's oldest records, under the topic's own rules. If they are gone there,
// it has deleted them as the primary, which stands.
func (r reversal) hadAll(c *report.Comparison) bool {
	end := c.SourceEnded
	return r.past.FollowedStart && end != nil && end.Start != nil && *end.Start <= c.StartOffset
}

// beforeAborts returns the last offset at which no transaction is open that either cluster has aborted. A cut into the remote tier
// forgets the open transactions, so a marker that is copied afterwards would not hide their earlier records. It goes back only as far
// as both logs reach.
func beforeAborts(ctx context.Context, log Local, c *report.Comparison) (int64, error) {
	cut, floor := c.CommonOffset, max(c.StartOffset, c.SourceStart)
	for first := c.SourceEnded.Aborted[0].FirstOffset; max(first, floor) < cut; {
		cut = max(first, floor)
		aborted, err := log.Aborted(ctx, cut)
		if err != nil {
			return 0, err
		}
		for _, t := range aborted {
			first = min(first, t.FirstOffset)
		}
	}
	return cut, nil
}
