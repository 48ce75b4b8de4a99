package diagnose

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file explains why a group does not keep up. A group is behind if its oldest unread record is older than Options.OlderThan, and
// stalled if its committed offset has not moved for that long. A group that is not behind may still be starved: records exist that it
// cannot get, for example behind an open transaction.

// checkGroups makes the findings about each group.
func checkGroups(f *facts, c *findings) {
	// blocking has one long transaction for each topic, a hanging one if there is any.
	blocking := map[string]*transaction{}
	for i, t := range f.transactions {
		if blocking[t.Topic] == nil || t.hanging {
			blocking[t.Topic] = &f.transactions[i]
		}
	}
	for _, g := range f.groups {
		if g.RefusedAssignmentBytes > 0 {
			c.group(Finding{
				Severity: Warning, Check: "assignment-too-large", Summary: "unable to finish a rebalance",
				Cause: "The members' subscriptions and assignments together exceed max.message.bytes of __consumer_offsets.",
				Next:  "Raise max.message.bytes of that topic above this size, or set group.protocol=consumer in the consumers.",
			}, g.Group, "the assignment takes %d bytes", g.RefusedAssignmentBytes)
			continue
		}
		s := summarize(g)
		if s.Expired > 0 && (f.narrowed() || g.Members > 0 && s.Records > 0) {
			c.group(Finding{
				Severity: f.ifAsked(), Check: "offsets-expired", Summary: "behind the start of the log",
				Cause: "Records were deleted before the group read them. With auto.offset.reset=none its consumers fail.",
				Next:  "Reset the group's offsets, and make retention longer than its outages.", Commands: command("groups describe", g.Group),
			}, g.Group, "%s deleted unread", phrase.Count(s.Expired, "offset"))
		}
		if finding, proof := whyStuck(f, s, blocking); finding.Cause != "" {
			finding.Commands = command("groups describe", g.Group)
			c.group(finding, g.Group, "%s", proof)
		}
	}
}

// groupSummary is a group without the topics that it no longer reads.
type groupSummary struct {
	report.GroupLag
	// worst has stalled longest, or else has the most lag. partitions is 0 if they were not fetched.
	worst      report.PartitionLag
	worstTopic string
	partitions int
}

func summarize(g report.GroupLag) groupSummary {
	s := groupSummary{GroupLag: g}
	s.Backlog = report.Backlog{}
	s.Topics = slices.DeleteFunc(slices.Clone(g.Topics), func(t report.TopicLag) bool { return t.Unsubscribed })
	for _, t := range s.Topics {
		s.Add(t.Backlog)
		s.partitions += max(0, len(t.Partitions)-t.NotBegun)
	}
	return s
}

// hasBegun reports whether a group has an offset in a topic. It needs the topic's partitions.
func hasBegun(t report.TopicLag) bool { return t.NotBegun == 0 || t.NotBegun < len(t.Partitions) }

func (s *groupSummary) findWorst(measure func(report.PartitionLag) float64) {
	for _, t := range s.Topics {
		for _, p := range t.Partitions {
			if measure(p) > measure(s.worst) {
				s.worst = p
				s.worstTopic = t.Topic
			}
		}
	}
}

func (s *groupSummary) String() string {
	text := fmt.Sprintf("%s and %s behind", phrase.Count(s.Records, "record"), durationText(s.Seconds))
	if s.worstTopic != "" {
		text += fmt.Sprintf("; %s:%d is at offset %d of %d", s.worstTopic, s.worst.Partition, s.worst.Committed, s.worst.End)
	}
	return text
}

// whyStuck returns the likeliest reason why a group is stalled, behind or starved. The finding has no cause if the group is fine.
func whyStuck(f *facts, s groupSummary, blocking map[string]*transaction) (out Finding, proof string) {
	out = Finding{Severity: Warning, Check: "group-stuck", Summary: "standing still"}
	if !f.tooLong(s.Seconds) {
		return whyStarved(f, s, blocking, out)
	}
	// dated means that a stall would be known. Kafka does not say when an offset last moved, and a share group has none to move.
	stalled := f.tooLong(s.StalledSeconds)
	dated := f.reports && s.Type != "share"
	if stalled {
		s.findWorst(func(p report.PartitionLag) float64 { return p.StalledSeconds })
		proof = fmt.Sprintf("%s, unchanged for %s", &s, durationText(s.StalledSeconds))
	} else {
		s.findWorst(func(p report.PartitionLag) float64 { return float64(p.Records) })
		proof = s.String()
	}
	switch {
	case s.Members == 0 && (stalled || !dated):
		out.Severity = f.ifAsked()
		out.Cause = "The group has no members."
		out.Next = "Start its consumers, or delete it if it is obsolete."
	case s.Members == 0:
		return behindWithoutMembers(out, f.ifAsked()), proof
	case s.State != "Stable" && (stalled || !dated):
		out.Cause = "The group is waiting for a rebalance to finish."
		out.Next = "Restart or remove the member that holds it up; usually its poll loop is blocked."
		proof += "; state " + plain(s.State)
		if len(s.WaitingFor) > 0 {
			proof += fmt.Sprintf(", waiting for %.200q", s.WaitingFor)
		}
	case stalled:
		out.Cause = "Members are connected, but their offset does not advance."
		out.Next = "Read the log of the partition's consumer: it is blocked, fails on one record, or does not commit."
	case dominates(float64(s.worst.Records)/float64(s.Records), s.partitions):
		out.Severity = f.ifAsked()
		out.Check = "group-behind"
		out.Summary = "behind"
		out.Runbook = "hot-partition"
		out.Cause = "Most of the lag is in one partition."
		out.Next = "Check that partition's consumer and keys; more consumers will not help."
	default:
		out.Severity = f.ifAsked()
		out.Check = "group-behind"
		out.Summary = "behind"
		out.Cause = "The consumers are slower than the producers, or are replaying old records."
		out.Next = "If the lag does not shrink, check or add consumers."
		if !dated {
			out.Cause = "The consumers are blocked or slow, or are replaying old records."
		}
	}
	return out, proof
}

// whyStarved covers a group that has read all that it can get.
func whyStarved(f *facts, s groupSummary, blocking map[string]*transaction, out Finding) (Finding, string) {
	if s.Members == 0 && !f.narrowed() {
		return out, ""
	}
	for _, topic := range s.Topics {
		t := blocking[topic.Topic]
		if t == nil || !t.hanging && !f.narrowed() {
			continue
		}
		atIt := func(p report.PartitionLag) bool {
			return p.Partition == t.Partition && p.NotBegun == 0 && p.Committed <= t.StartOffset
		}
		if topic.Blocked > 0 || slices.ContainsFunc(topic.Partitions, atIt) {
			out.Cause = "An open transaction hides the records after it."
			out.Next = "End the transaction; its own finding says how."
			out.Runbook = "hanging-transaction"
			return out, fmt.Sprintf("in %s:%d %s", f.shown(t.Topic), t.Partition, t.Show(f.Tenants))
		}
	}
	switch {
	case len(f.Groups) == 0:
	case s.Unknown > 0 && slices.ContainsFunc(f.topics, func(t kafkaadmin.Topic) bool { return t.Offline > 0 }):
		out.Cause = "Partitions that the group reads are unavailable."
		out.Next = "Restore their leaders."
		return out, "no leader answered for " + phrase.Count(s.Unknown, "partition")
	case !slices.ContainsFunc(s.Topics, hasBegun):
		out.Severity = Info
		out.Check = "no-offsets"
		out.Summary = "with an unknown lag"
		out.Cause = "The group has not committed an offset for its topics."
		out.Next = "Check that its consumers receive records and commit."
		return out, phrase.Count(s.Members, "member") + ", state " + plain(s.State)
	case s.Members == 0 && s.Records > 0:
		return behindWithoutMembers(out, Info), s.String()
	case s.NotBegunRecords > 0:
		out.Severity = Info
		out.Check = "not-begun"
		out.Summary = "without an offset in some partitions"
		out.Cause = "The group has no offset there, so its lag leaves their records out."
		out.Next = "Its consumers start where auto.offset.reset says. If that is latest, reset those partitions to the start, or they skip the records."
		return out, phrase.Count(s.NotBegunRecords, "record") + " in " + phrase.Count(s.NotBegun, "partition")
	}
	return out, ""
}

// behindWithoutMembers is for a group whose offsets have moved lately: its consumers have just stopped, or never join.
func behindWithoutMembers(out Finding, severity Severity) Finding {
	out.Severity = severity
	out.Check = "group-behind"
	out.Summary = "behind"
	out.Cause = "The group has no members at the moment."
	out.Next = "Start its consumers, unless they assign partitions themselves."
	return out
}
