package compare

import (
	"context"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

// reversal decides what an old primary keeps of a partition, and what it copies again, when it becomes a mirror of the cluster that has taken the
// topic over. The old primary is this cluster, and the new primary is the source.
type reversal struct {
	// sourceState is what the new primary remembers of its time as a mirror. Its Overridden has only the configs whose values differ here.
	sourceState *mirror.Topic
	// protected and tiered are about the local topic.
	protected, tiered bool
	// copiedWhole says that the new primary has copied it from this cluster with its tenant, and so from its start.
	copiedWhole bool
}

// becomesArchive reports whether a topic will have a retention of its own once the controller has reversed it. A reversal counts the topic's
// configs as copied from the source, also those that were changed after its last mirror ended. Only the overrides of that last mirror, and the
// link's configs, stay overrides.
func becomesArchive(state *mirror.Topic, link *mirror.Link, configs map[string]string) bool {
	return slices.ContainsFunc(mirror.RetentionKeys, func(key string) bool {
		value, set := configs[key]
		return set && (slices.Contains(state.Overridden, key) || link.Configs[key] == value)
	})
}

// review completes a comparison that has the offsets of both logs. It sets OnlyHere if this log has old records that the source lacks and that
// must be kept, and CopyFrom if the log must be cut below the point where the logs part.
func (r reversal) review(ctx context.Context, source Source, c *report.Comparison) error {
	c.SourceRetention = r.sourceState.OwnRetention()
	c.OnlyHere = c.StartOffset < min(c.SourceStart, c.CommonOffset) && (r.protected || !r.hadAll(c))
	follows := !c.KeepsOlder && len(c.SourceRetention) == 0
	if first := max(c.SourceStart, c.SkippedBelow); first < c.StartOffset && follows && !r.protected {
		// The source has older records than this log. A log cannot grow at its start, so all of it is copied again.
		copyFrom(c, first)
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

// hadAll reports whether the new primary once had this log's oldest records, while its retention was the topic's own and not an archive's. If it
// lacks them now, it has deleted them as the primary, and this cluster may delete them too.
//
// The proof is that the new primary's log began no later than this one when its mirror ended. A topic that was copied with its tenant needs no
// such proof, since it was copied from its start. Its copy can lack only records that this cluster had deleted, and has got back because it
// crashed before the checkpoint of the log's start. Kafka Streams deletes twice as often as that checkpoint is written.
func (r reversal) hadAll(c *report.Comparison) bool {
	end := c.SourceEnded
	return r.sourceState.FollowedStart && end != nil && end.Start != nil && (*end.Start <= c.StartOffset || r.copiedWhole)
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
