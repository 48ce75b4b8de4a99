package mirrors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A command that judges mirrors, as before a promotion, sees only those that exist here. The source may have a topic or a partition
// that the link has not found yet, or that it cannot mirror, and that would silently stay behind. This file checks that the mirrors
// cover all that their links select.
//
// A link reads its source's list of topics again and again, and each such reading is a round. Only a fresh round counts, which is one
// that began after the command's first check. What the mirrors lack is pending if waiting will bring it, and otherwise a gap.

// settleTime is how long an obstacle must last to count. A topic that was just created has no leaders or configs at first.
const settleTime = 2 * time.Second

// coverage compares a command's mirrors with what their links select at the sources, as of its first check or later.
type coverage struct {
	scope mirrorScope
	since time.Time
	// gap is set by check. It names what the mirrors lack and will not get by waiting.
	gap error
	// unread says that the gap is a source that was not read.
	unread bool
}

func leftOutOf(topics []report.SourceTopic) []report.SourceTopic {
	return lists.Filter(topics, func(t report.SourceTopic) bool { return t.Skipped != "" })
}

// leftOutSentence is empty if nothing is left out.
func leftOutSentence(link string, tenants []report.SelectedTenant, topics []report.SourceTopic) string {
	const text = "link %q selects %s that it does not mirror, such as %q: %s"
	switch {
	case len(tenants) > 0:
		return fmt.Sprintf(text, link, phrase.Count(len(tenants), "tenant"), tenants[0].Name, tenants[0].Skipped)
	case len(topics) > 0:
		return fmt.Sprintf(text, link, phrase.Count(len(topics), "topic"), topics[0].Topic, topics[0].Skipped)
	}
	return ""
}

// await returns the mirrors once nothing is pending. The caller must then look at c.gap.
func (c *coverage) await(ctx context.Context, s *session.Session) ([]kafkaadmin.Mirror, error) {
	return c.scope.await(ctx, s, func(mirrors []kafkaadmin.Mirror) (string, error) { return c.check(ctx, s, mirrors), nil })
}

// check compares the mirrors with the last round of each link. It returns a sentence about something that is still to come, or "", and
// sets c.gap.
func (c *coverage) check(ctx context.Context, s *session.Session, mirrors []kafkaadmin.Mirror) (pending string) {
	c.since = cmp.Or(c.since, time.Now())
	c.gap = nil
	c.unread = false
	waited := time.Since(c.since)
	ctx, cancel := s.Step(ctx)
	defer cancel()
	rounds, err := s.Admin.LinkRounds(ctx, c.scope.link)
	if err != nil && waited < s.Timeout {
		return err.Error()
	}
	c.gap = err
	for _, r := range rounds {
		fresh := r.AgeMs >= 0 && r.AgeMs <= waited.Milliseconds()
		lack, lasting := c.lack(r, mirrors, fresh)
		switch {
		case lack == "":
		// It is a gap if it needs the operator and has outlasted settleTime, or if no fresh round has come in time.
		case lasting && waited >= settleTime, !fresh && waited >= s.Timeout:
			c.gap = errors.Join(c.gap, errors.New(lack))
			c.unread = c.unread || !fresh
		default:
			pending = lack
		}
	}
	return pending
}

// lack says what the mirrors lack of a round's topics, and whether that needs the operator. A fresh round began after c.since.
func (c *coverage) lack(r report.Round, mirrors []kafkaadmin.Mirror, fresh bool) (lack string, lasting bool) {
	own := map[string]kafkaadmin.Mirror{}
	// runs means that the link still copies at least one of its topics, own.
	runs := false
	for _, m := range mirrors {
		if m.Link == r.Link {
			own[m.Name] = m
			runs = runs || m.IsMirror()
		}
	}
	switch {
	case len(own) == 0 && (len(c.scope.topics) > 0 || c.scope.tenant != "") && c.scope.link == "": // The names are those of other links.
		return "", false
	case !fresh && r.Error != "" && !runs && len(own) > 0: // After a migration or a failover, the source is expected to go.
		return "", false
	case !fresh:
		return fmt.Sprintf("link %q has not read its source's topics: %s", r.Link, cmp.Or(r.Error, "there is no answer yet")), r.Error != ""
	}
	selected := lists.Filter(r.Topics, func(t report.SourceTopic) bool { return c.scope.prefix.Owns(t.Topic) })
	selected = session.Matching(c.scope.shown, selected, c.scope.topics, func(t report.SourceTopic) string { return t.Topic })
	for _, t := range selected {
		if m, mirrored := own[t.Topic]; t.Skipped == "" && (!mirrored || m.IsMirror() && len(m.Copies) < int(t.Partitions)) {
			return fmt.Sprintf("topic %q has partitions that are not here yet", t.Topic), false
		}
	}
	// A pattern such as 'orders*' matches only mirrors, so a user can name the topics that way to do without those that cannot become
	// one. That does not hold for a tenant that is copied as a whole, which needs all its topics.
	isCopied := lists.Index(r.Tenants, func(t report.SelectedTenant) (tenant.Prefix, bool) { return t.Prefix, t.Skipped == "" })
	leftOut := slices.DeleteFunc(leftOutOf(selected), func(t report.SourceTopic) bool {
		isOfWhole := c.scope.isWhole() && isCopied[tenant.PrefixOf(t.Topic)]
		return len(c.scope.topics) > 0 && own[t.Topic].Name == "" && !isOfWhole
	})
	tenants := lists.Filter(r.Tenants, func(t report.SelectedTenant) bool {
		return t.Skipped != "" && len(c.scope.topics) == 0 && cmp.Or(c.scope.tenant, t.Name) == t.Name
	})
	return leftOutSentence(r.Link, tenants, leftOut), true
}
