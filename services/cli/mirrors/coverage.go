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

// roundReuseTime is for how long a round serves while tenants are catching up. Each question for one makes the link begin another.
const roundReuseTime = 5 * time.Second

// coverage compares a command's mirrors with what their links select at the sources, as of its first check or later.
type coverage struct {
	scope mirrorScope
	since time.Time
	// gap is set by check. It names what the mirrors lack and will not get by waiting.
	gap error
	// unread says that the gap is a source that was not read.
	unread bool

	// patience is how long check waits for whole tenants to catch up.
	patience time.Duration
	// without and behind are set by check. They have the whole tenants that have no standby, and those that have not caught up.
	without, behind []report.Standby
	// caughtUp has the tenants that have caught up once. Of many busy ones, some always have a topic that has only just been created.
	caughtUp map[tenant.Prefix]bool
	rounds   []report.Round
	// roundsWait is how long after since the rounds were asked for.
	roundsWait time.Duration
}

func hasProblem(t report.Standby) bool { return t.Problem != "" }

func problemOf(t report.Standby) error {
	if t.IsCopied {
		return fmt.Errorf("tenant %s has no whole standby: %s", t.Name, t.Problem)
	}
	return fmt.Errorf("link %q does not copy tenant %s: %s", t.Link, t.Name, t.Problem)
}

// lacks returns the gap together with the tenants that have no standby.
func (c *coverage) lacks() error {
	return errors.Join(append(lists.Map(c.without, problemOf), c.gap)...)
}

func leftOutOf(topics []report.SourceTopic) []report.SourceTopic {
	return lists.Filter(topics, func(t report.SourceTopic) bool { return t.Skipped != "" })
}

// leftOutSentence is empty if nothing is left out.
func leftOutSentence(link string, topics []report.SourceTopic) string {
	if len(topics) == 0 {
		return ""
	}
	return fmt.Sprintf("link %q selects %s that it does not mirror, such as %q: %s", link, phrase.Count(len(topics), "topic"), topics[0].Topic, topics[0].Skipped)
}

// await returns the mirrors once nothing is pending. The caller must then look at what they lack.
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
	tenants, err := c.scope.readTenants(ctx, s)
	if err == nil && (len(c.behind) == 0 || waited-c.roundsWait > roundReuseTime) {
		c.rounds, err = s.Admin.LinkRounds(ctx, c.scope.link)
		c.roundsWait = waited
	}
	if err != nil && waited < s.Timeout {
		return err.Error()
	}
	c.gap = err
	c.without = nil
	c.behind = nil
	for _, r := range c.rounds {
		fresh := r.AgeMs >= 0 && r.AgeMs <= c.roundsWait.Milliseconds()
		standbys := c.scope.standbys([]report.Round{r}, tenants, mirrors)
		if fresh {
			pending = cmp.Or(c.checkTenants(standbys, waited), pending)
		}
		lack, lasting := c.lack(r, mirrors, standbys, fresh)
		switch {
		case lack == "":
		// It is a gap if it needs the operator and has outlasted report.SettleTime, or if no fresh round has come in time.
		case lasting && waited >= report.SettleTime, !fresh && waited >= s.Timeout:
			c.gap = errors.Join(c.gap, errors.New(lack))
			c.unread = c.unread || !fresh
		default:
			pending = lack
		}
	}
	return pending
}

// checkTenants adds to c.without and c.behind, and returns a sentence about a tenant that is still worth waiting for.
func (c *coverage) checkTenants(standbys []report.Standby, waited time.Duration) (pending string) {
	if c.caughtUp == nil {
		c.caughtUp = map[tenant.Prefix]bool{}
	}
	for _, t := range standbys {
		switch {
		case hasProblem(t) && c.roundsWait < report.SettleTime:
			pending = problemOf(t).Error()
		case hasProblem(t):
			c.without = append(c.without, t)
		case t.Pending == "" || c.caughtUp[t.Prefix]:
			c.caughtUp[t.Prefix] = true
		default:
			c.behind = append(c.behind, t)
			if waited < c.patience {
				pending = lagOf(t)
			}
		}
	}
	return pending
}

func lagOf(t report.Standby) string {
	return fmt.Sprintf("tenant %s is %s behind: %s", t.Name, cmp.Or(secondsText(t.BehindSeconds()), "an unknown time"), t.Pending)
}

// lack says what the mirrors lack of a round's topics, apart from those of the tenants with standbys, and whether that needs the operator. A
// fresh round began after c.since.
func (c *coverage) lack(r report.Round, mirrors []kafkaadmin.Mirror, standbys []report.Standby, fresh bool) (lack string, lasting bool) {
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
	case len(own) == 0 && (len(c.scope.topics) > 0 || len(c.scope.tenants) > 0) && c.scope.link == "": // The names are those of other links.
		return "", false
	case !fresh && r.Error != "" && !runs && len(own) > 0: // After a migration or a failover, the source is expected to go.
		return "", false
	case !fresh:
		return fmt.Sprintf("link %q has not read its source's topics: %s", r.Link, cmp.Or(r.Error, "there is no answer yet")), r.Error != ""
	}
	isWhole := lists.Index(standbys, func(t report.Standby) (tenant.Prefix, bool) { return t.Prefix, true })
	selected := lists.Filter(r.Topics, func(t report.SourceTopic) bool { return c.scope.owns(t.Topic) && !isWhole[tenant.PrefixOf(t.Topic)] })
	selected = session.Matching(c.scope.shown, selected, c.scope.topics, func(t report.SourceTopic) string { return t.Topic })
	for _, t := range selected {
		if m, mirrored := own[t.Topic]; t.Skipped == "" && (!mirrored || m.IsMirror() && len(m.Copies) < int(t.Partitions)) {
			return fmt.Sprintf("topic %q has partitions that are not here yet", t.Topic), false
		}
	}
	// A pattern such as 'orders*' matches only mirrors, so a user can name the topics that way to do without those that cannot become one.
	leftOut := slices.DeleteFunc(leftOutOf(selected), func(t report.SourceTopic) bool { return len(c.scope.topics) > 0 && own[t.Topic].Name == "" })
	return leftOutSentence(r.Link, leftOut), true
}
