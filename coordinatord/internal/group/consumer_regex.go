package group

import (
	"context"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/consumer"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// This file keeps track of the topics that match the regular expressions to which the members of a consumer group subscribe. Matching all
// topics is too slow for the shard's loop. So a heartbeat only starts it in the background, and the result comes back as the command
// regexResolved. storeResolved writes it to the log, and bumps the group epoch if the topics have changed.

// regexRefreshMinInterval is the shortest time between two matches of a group's regular expressions.
const regexRefreshMinInterval = 10 * time.Second

// unfinishedRegexPause is how long a group rests after its expressions have used up the time for a match.
const unfinishedRegexPause = time.Minute

// regexChange is what a heartbeat means for the member's regular expression.
type regexChange int8

const (
	regexSame regexChange = iota
	// regexChanged means that the expression has to be matched first.
	regexChanged
	// regexResolvedAlready: what the member subscribes to is known.
	regexResolvedAlready
)

// regexResolved delivers the topics that match a group's regular expressions.
type regexResolved struct {
	group    *consumerGroup
	resolved map[string]*consumer.Regex
	// unfinished counts the expressions for which time ran out. They keep their topics.
	unfinished int
}

// updateRegex follows up on a member's stored expression, and schedules matching of the group's expressions when that is due.
func (g *consumerGroup) updateRegex(c *change, before, after string, invalid error) (regexChange, error) {
	result := regexChanged
	refresh := false
	switch {
	case before == after:
		result = regexSame
	case after != "" && g.Counts.Regexes[after] == 1: // No other member has this expression.
		if invalid != nil {
			return result, invalid
		}
		refresh = true
	case after == "" || g.Resolved[after] != nil:
		result = regexResolvedAlready
	}
	if len(g.Counts.Regexes) > 0 && !g.resolving && !c.now.Before(g.restUntil) && g.regexDue(c, refresh) {
		c.then = append(c.then, func(*Effects) { c.m.resolve(c.now, g) })
	}
	if before != "" && g.Counts.Regexes[before] == 0 {
		c.write(g.Record(grouprecord.TypeConsumerRegex, before, nil))
	}
	return result, nil
}

// regexDue reports whether the group's expressions should be matched: some never were, topics or rights have changed, or the
// refresh interval has passed.
func (g *consumerGroup) regexDue(c *change, force bool) bool {
	// The expressions are matched together, so any one of them stands for all.
	for _, known := range g.Resolved {
		age := sinceStored(c.now, known.TimestampMs)
		if age <= regexRefreshMinInterval {
			return false
		}
		return force || len(g.Counts.Regexes) != len(g.Resolved) || known.Version < c.m.topicsSince ||
			g.rightsChanged(c.m.image.ACLIndex()) || age > c.m.config.Consumer.RegexRefreshInterval
	}
	return true
}

// resolve matches a group's expressions in the background.
func (m *Machine) resolve(now time.Time, g *consumerGroup) {
	g.resolving = true
	image := m.image
	expressions := g.subscribers(image.ACLIndex())
	owner := tenantOf(image, g.ID)
	m.config.Background(owner, func(ctx context.Context) Command {
		resolved := consumer.Resolve(ctx, image, owner, expressions, now.UnixMilli())
		return &regexResolved{group: g, resolved: resolved, unfinished: len(expressions) - len(resolved)}
	})
}

// storeResolved stores the topics that a group's expressions match.
func (m *Machine) storeResolved(now time.Time, result *regexResolved, out *Effects) {
	g := result.group
	g.resolving = false
	if m.find(g.ID) != anyGroup(g) {
		return
	}
	c := m.begin(now, g)
	if result.unfinished > 0 {
		g.rights.stale = true
		g.restUntil = now.Add(unfinishedRegexPause)
		c.log("regular expressions take too long to match; their members get no new topics", "expressions", result.unfinished)
	}
	changed := false
	for _, expression := range slices.Sorted(maps.Keys(result.resolved)) {
		if g.Counts.Regexes[expression] == 0 {
			continue // nobody uses it any more
		}
		found := result.resolved[expression]
		old := g.Resolved[expression]
		// The first match counts even without topics: subscribing has bumped no epoch, and the member may have given partitions up.
		changed = changed || old == nil || !slices.Equal(old.Topics, found.Topics)
		c.write(g.RegexRecord(expression, found))
	}
	c.bumpEpoch(changed)
	c.finish(out)
}
