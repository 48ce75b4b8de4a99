package diagnose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// This file gathers and judges the state of mirroring. A link leads to another cluster, its source, and a mirror is a read-only copy
// here of one of the source's topics. A mirror ends, and becomes writable, by a promotion, which first fences the source's topic
// against writes and copies the rest, or by a failover, which does without the source. rules_standby.go has the same for whole tenants.

const (
	// slowEndingSeconds is far longer than a promotion takes, and shorter than producers wait by default.
	slowEndingSeconds = 30
	afterSlowEnding   = "Provide what it waits for. 'chancery mirrors resume' takes a promotion back, and 'chancery mirrors failover' forces it."
)

// gatherMirrors asks for the mirrors. It asks for the links and the copied tenants only if the user was told the services, because
// those reports need the same rights.
func (g *gatherer) gatherMirrors(ctx context.Context) {
	supported := true
	g.mirrors = probe(ctx, g, "mirrors", func(ctx context.Context) ([]kafkaadmin.Mirror, error) {
		mirrors, gaps, err := g.admin.Mirrors(ctx, "", g.scope...)
		supported = !errors.Is(err, report.ErrUnsupported)
		if !supported {
			return nil, nil
		}
		g.addGaps(gaps)
		return mirrors, err
	})
	if supported && len(g.services) > 0 {
		g.mirrorLinks = rows(ctx, g, report.Links, report.LinkQuery{})
		g.mirroredTenants = rows(ctx, g, report.MirroredTenants, report.MirroredTenantsQuery{})
	}
	if !g.narrowed() && slices.ContainsFunc(g.mirrorLinks, func(l report.MirrorLink) bool { return l.CopiesTenants() }) {
		g.standbys = probe(ctx, g, "standbys", func(ctx context.Context) ([]report.Standby, error) {
			return kafkaadmin.Standbys(g.admin.TenantRounds(ctx, g.mirrorLinks), g.mirroredTenants, g.mirrors), nil
		})
	}
}

func (f *facts) secondsSince(ms int64) float64 {
	return max(f.now.Sub(time.UnixMilli(ms)).Seconds(), 0)
}

// checkMirrorLinks finds the links that do not work. Of a link that does, it reports what the link fails to copy.
func checkMirrorLinks(f *facts, c *findings) {
	for _, l := range f.mirrorLinks {
		mirrors := func(m kafkaadmin.Mirror) bool { return m.Link == l.Name && !m.Ended() && m.State != mirror.Fenced }
		finding := Finding{Severity: Warning, Commands: command("links describe", l.Name)}
		if !slices.ContainsFunc(f.mirrors, mirrors) {
			if f.narrowed() {
				continue
			}
			// After a migration or a failover, the source is expected to go.
			if slices.ContainsFunc(f.mirrors, func(m kafkaadmin.Mirror) bool { return m.Link == l.Name }) {
				finding.Severity = Info
			}
		}
		switch {
		case f.lacks("mirroring instance"):
			finding.Check = "no-mirroring"
			finding.Summary = "not served"
			finding.Cause = "No mirroring instance is running."
			finding.Next = "Start a mirroring process; it needs no data of its own."
			c.add(finding, "link", "%s has no instance", plain(l.Name))
		case l.FailsInPart:
			checkFailingLink(f, c, l, finding)
		case l.Error != "":
			finding.Check = "source-unreachable"
			finding.Summary = "without contact to the source"
			finding.Cause = plain(l.Error)
			finding.Next = "Check the source, the network and the credentials. If the source is lost, fail over. Delete the link only if it will not come back."
			contact := "has not answered this instance yet"
			if l.ContactMs > 0 {
				contact = "last answered " + durationText(f.secondsSince(l.ContactMs)) + " ago"
			}
			c.add(finding, "link", "%s: the source %s", plain(l.Name), contact)
		default:
			l.Error = f.failureOfCopies(l.Name)
			if l.Error != "" {
				checkFailingLink(f, c, l, finding)
			}
			checkStaleGroups(f, c, l)
			if !f.narrowed() {
				checkPartsOfTenants(f, c, l)
				checkLinkUsers(f, c, l)
			}
			finding.Severity = Info
			finding.Check = "mirror-left-out"
			finding.Summary = "left out by a link"
			finding.Cause = "A link selects them, but cannot mirror them."
			finding.Next = "Remove the obstacle, or exclude them from the link."
			for _, s := range l.Skipped {
				if s.Kind == report.SkippedTopic && l.TenantOf(s.Name) == "" && !f.narrowed() { // A tenant's is told with its standby.
					c.add(finding, "topic", "%s: %s", tenantname.Name(plain(s.Name)), tenantname.Message(plain(s.Reason)))
				}
			}
		}
	}
}

// checkStaleGroups finds the groups whose copied offsets have been behind the source's for too long.
func checkStaleGroups(f *facts, c *findings, l report.MirrorLink) {
	finding := Finding{
		Severity: Warning, Check: "mirror-offsets-stale", Summary: "with older offsets than at the source",
		Cause:    "Offsets wait for a partition that is stopped or far behind, or cannot be read or committed.",
		Next:     "Remove the obstacle that the link names. After a failover these groups would repeat that much, or have no offsets.",
		Commands: command("links describe", l.Name),
	}
	for _, g := range l.StaleGroups {
		if seconds := float64(g.BehindMs) / 1000; f.tooLong(seconds) && !f.narrowed() {
			c.add(finding, "group", "%s: %s behind", tenantname.Name(plain(g.Group)), durationText(seconds))
		}
	}
}

// checkMirrors reports the most urgent trouble of each topic that is or was a mirror, or is fenced, and any gaps in its records.
func checkMirrors(f *facts, c *findings) {
	for _, m := range f.mirrors {
		topic := func(finding Finding, format string, args ...any) {
			c.add(finding, "topic", "%s: "+format, append([]any{tenantname.Name(m.Name)}, args...)...).about(m.Name)
		}
		seconds := f.secondsSince(m.SinceMs)
		switch {
		case m.SourceGrewBy > 0:
			topic(Finding{
				Severity: Critical, Check: "source-grew", Summary: "still written at the old cluster",
				Cause: "A producer has not moved, and what it has written since the promotion is not here.",
				Next:  "Move or stop it, and then copy its records with 'chancery topics copy'.",
			}, "%s since the promotion", phrase.Count(m.SourceGrewBy, "offset"))
		case f.isToldWithTenant(&m):
		case m.State == mirror.Fenced:
			topic(Finding{
				Severity: f.ifAsked(), Check: "topic-fenced", Summary: "fenced", Cause: "Another cluster has taken over, so producers wait here.",
				Next: "Move the clients there. Then delete the topic, or make it a mirror with 'chancery mirrors reverse'.",
			}, "for %s", durationText(seconds))
		case m.State == mirror.Promoting && m.Hold:
			topic(heldPromotion("topic"), "for %s", durationText(seconds))
		case m.HoldsClients() && seconds >= slowEndingSeconds:
			topic(Finding{
				Severity: Critical, Check: "promotion-waits", Summary: "not open for writes yet", Commands: command("mirrors list", m.Name),
				Cause: "Producers and groups wait until the mirror has ended.", Next: afterSlowEnding,
			}, "for %s it waits for %s", durationText(seconds), plain(cmp.Or(m.WaitsFor, "a mirroring instance")))
		case m.Stopped > 0:
			checkStops(&m, c)
		case m.State == mirror.Paused:
			topic(Finding{
				Severity: f.ifAsked(), Check: "mirror-paused", Summary: "paused", Commands: command("mirrors resume", m.Name),
				Cause: "An operator has paused the mirror.", Next: "Resume it before the source's retention removes what is not copied.",
			}, "for %s", durationText(seconds))
		case m.State == mirror.Mirroring && m.LagSeconds != nil && f.tooLong(*m.LagSeconds):
			finding, proof := mirrorBehind(&m)
			topic(finding, "%s", proof)
		}
		checkGaps(f, &m, c)
	}
}

// heldPromotion is the finding for a promotion that --hold keeps from ending. Its cause names the noun, because findings are merged by
// their cause, and topics and tenants must be counted apart.
func heldPromotion(noun string) Finding {
	return Finding{
		Severity: Warning, Check: "promotion-waits", Summary: "held in a promotion", Cause: "Producers and groups that have moved here wait for the " + noun + ".",
		Next: "Finish it by promoting without --hold, or take it back with 'chancery mirrors resume'.",
	}
}

// recentGapSeconds is for how long a gap is reported that needs no repair.
const recentGapSeconds = 24 * 60 * 60

func checkGaps(f *facts, m *kafkaadmin.Mirror, c *findings) {
	for _, p := range m.Copies {
		switch at := (topicPartition{Topic: m.Name, Partition: p.Number}); {
		case p.Missing > 0:
			c.partition(Finding{
				Severity: Warning, Check: "mirror-incomplete", Summary: "without the source's oldest records",
				Cause: "They were deleted here while the source kept them.", Commands: command("mirrors resync --recreate", m.Name),
				Next: "Copy the topic again, or wait until they expire at the source.",
			}, at, "%s", phrase.Count(p.Missing, "offset"))
		case p.Skipped > 0 && f.secondsSince(p.SkippedMs) < recentGapSeconds:
			c.partition(Finding{
				Severity: Info, Check: "mirror-gap", Summary: "overtaken by the source",
				Cause: "The source has deleted records before they were copied, and the mirror has gone on after them.",
				Next:  "Nothing, unless consumers here needed them.",
			}, at, "%s, the last %s ago", phrase.Count(p.Skipped, "offset"), durationText(f.secondsSince(p.SkippedMs)))
		}
	}
}

// checkStops reports the partitions whose copying has stopped until an operator acts, as when the two logs have diverged.
func checkStops(m *kafkaadmin.Mirror, c *findings) {
	for _, p := range m.Copies {
		if p.Stop == nil {
			continue
		}
		finding := Finding{
			Severity: Warning, Check: "mirror-stopped", Summary: "no longer mirrored",
			Cause: fmt.Sprintf("The mirror cannot be replicated from its source (%s). Its records are kept.", plain(string(p.Stop.Reason))),
			Next:  "Look at what a resync would drop, and then add --execute.", Commands: command("mirrors resync", m.Name),
		}
		if p.Stop.Reason == mirror.Deleted && m.WithTenant {
			finding.Cause = "The source no longer has the topic. The copy is kept, because it is protected or an archive, or no deletion is on record."
			finding.Next = "Delete the topic here too, unless this last copy is needed."
			finding.Commands = command("topics delete --dry-run", m.Name)
		} else if p.Stop.Reason == mirror.Deleted {
			finding.Next = "Fail over to keep the topic, which may be the last copy, or delete it."
			finding.Commands = command("mirrors failover", m.Name)
		}
		c.partition(finding, topicPartition{Topic: m.Name, Partition: p.Number}, "%s", plain(p.Stop.Detail))
	}
}

func mirrorBehind(m *kafkaadmin.Mirror) (finding Finding, proof string) {
	finding = Finding{
		Severity: Warning, Check: "mirror-behind", Summary: "behind the source", Commands: command("mirrors list --partitions", m.Name),
		Cause: "The mirror does not catch up.", Next: "Check the link's rate, the source's quotas and the network, or add mirroring instances.",
	}
	proof = durationText(*m.LagSeconds) + " behind"
	if m.LagRecords != nil {
		proof = phrase.Count(*m.LagRecords, "record") + " and " + proof
	}
	if i := slices.IndexFunc(m.Copies, func(c report.Copy) bool { return c.Error != "" }); i >= 0 {
		finding.Cause = "Copying fails, and is retried."
		finding.Next = "Remove the cause of the error."
		return finding, proof + "; " + plain(m.Copies[i].Error)
	}
	if m.CatchUpSeconds != nil && *m.CatchUpSeconds > 0 {
		finding.Severity = Info
		finding.Cause = "The mirror is catching up."
		finding.Next = "Wait."
		proof += ", about " + durationText(*m.CatchUpSeconds) + " to go"
	}
	return finding, proof
}
