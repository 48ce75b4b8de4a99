package compare

import (
	"context"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

// reversal decides what an old primary keeps of a partition, and what it copies again.
type reversal struct {
	// past is what the new primary remembers of its time as a mirror. It has only the overrides that differ here.
	past *mirror.Topic
	// protected and tiered are about the local topic.
	protected, tiered bool
	// copiedWhole says that the new primary has copied it from this cluster with its tenant, and so from its start.
	copiedWhole bool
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
func (r reversal) review(ctx context.Context, source Source, c *report.Comparison) error {
	c.SourceRetention = r.past.OwnRetention()
	c.OnlyHere = c.StartOffset < min(c.SourceStart, c.CommonOffset) && (r.protected || !r.hadAll(c))
	follows := !c.KeepsOlder && len(c.SourceRetention) == 0
	if first := max(c.SourceStart, c.SkippedBelow); first < c.StartOffset && follows && !r.protected {
		copyFrom(c, first) // A log cannot grow at its start.
		return nil
	}
	if r.tiered {
		return cutBeforeTransactions(ctx, source, c)
	}
	return nil
}

func copyFrom(c *report.Comparison, cut int64) {
	if cut < c.CommonOffset {
		c.CopyFrom = &cut
	}
}

// hadAll reports whether the new primary had all of this log's oldest records, under the topic's own rules. If they are gone there,
// it has deleted them as the primary, which stands. A whole copy lacks only what this log had deleted itself, and has got back
// because a crash came before the checkpoint of its start. Kafka Streams deletes twice as often as that is written.
func (r reversal) hadAll(c *report.Comparison) bool {
	end := c.SourceEnded
	return r.past.FollowedStart && end != nil && end.Start != nil && (*end.Start <= c.StartOffset || r.copiedWhole)
}

// cutBeforeTransactions moves the cut of a tiered log back until it splits only transactions that the source has committed. A cut into
// the remote tier forgets the open transactions, so an abort marker that is copied afterwards would not hide their earlier records. It
// goes back only as far as both logs reach.
func cutBeforeTransactions(ctx context.Context, source Source, c *report.Comparison) error {
	cut := c.CommonOffset
	floor := max(c.StartOffset, c.SourceStart)
	for cut > floor {
		first, err := source.FirstUncommitted(ctx, cut)
		if err != nil {
			return fmt.Errorf("the source's transactions at offset %d cannot be read: %w", cut, err)
		}
		if first == cut {
			break
		}
		cut = max(first, floor)
	}
	copyFrom(c, cut)
	return nil
}
