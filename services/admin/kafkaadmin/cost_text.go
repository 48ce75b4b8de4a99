package kafkaadmin

import (
	"cmp"
	"fmt"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// This file puts a Cost into words. A Cost is what a destructive change would lose: the records of topics, and the offsets of groups.
// It is shown to the user before the change is made.

// maxListed bounds the groups or topics that one line names.
const maxListed = 10

// Heading names the cluster.
func (c Cost) Heading() string {
	return "Data loss in cluster " + cmp.Or(c.clusterID, "(id unknown)")
}

// Lines has a line for each topic and group that loses something. Names are quoted, so they cannot pose as other text.
func (c Cost) Lines(tenants *tenantname.Tenants) (lines []string) {
	for _, t := range c.topics {
		readers := t.readersText(tenants, c.allGroups && t.sharedWith == 0)
		if t.sharedWith > 0 {
			readers = "it is shared with " + countIfKnown(&t.sharedWith, "tenant") + "; " + readers
		}
		name := tenantname.Name(t.Topic).Show(tenants)
		isDeleted := t.all && t.Cause == ""
		switch {
		case t.losesRecords():
			lines = append(lines, fmt.Sprintf("topic %q loses %s; %s", name, t.amount(), readers))
		case isDeleted && (len(t.readers) > 0 || t.sharedWith > 0):
			lines = append(lines, fmt.Sprintf("topic %q is empty, but its readers lose their offsets; %s", name, readers))
		}
	}
	for _, g := range c.groups {
		lines = append(lines, fmt.Sprintf("group %q loses %s", tenantname.Name(g.Name).Show(tenants), g.amount(tenants)))
	}
	if c.Incomplete {
		lines = append(lines, "the data loss is unknown, or a part of it is")
	}
	return lines
}

func (t topicCost) amount() string {
	text := countIfKnown(t.records, "record")
	if deref(t.records) > 0 {
		text += " (" + t.bytes() + ")"
		if t.Cause != "" || t.compacted { // Retention and compaction work on whole segments, and in their own time.
			text = "up to " + text
		}
	}
	if t.Cause != "" {
		text += " of its current data permanently, because " + t.Cause
	}
	return text
}

func (t topicCost) bytes() string {
	size := func(n *int64) string {
		switch {
		case n == nil:
			return "an unknown size"
		case t.partly:
			return "about " + phrase.Size(*n)
		}
		return phrase.Size(*n)
	}
	if t.tiered || t.remoteBytes != nil {
		return size(t.localBytes) + " on disk, " + size(t.remoteBytes) + " in the remote tier"
	}
	return size(t.localBytes) + " on disk"
}

func (t topicCost) readersText(tenants *tenantname.Tenants, allGroups bool) string {
	groups := lists.Map(t.readers, func(r reader) string {
		if r.unread == nil {
			return fmt.Sprintf("%q (unread: unknown)", tenantname.Name(r.group).Show(tenants))
		}
		return fmt.Sprintf("%q (unread: %d)", tenantname.Name(r.group).Show(tenants), *r.unread)
	})
	switch {
	case len(groups) > 0 && allGroups:
		return "it is read by " + abridged(groups)
	case len(groups) > 0:
		return "it is read by " + abridged(groups) + ", and other groups are unknown"
	case allGroups && t.records != nil:
		return "no group reads it"
	}
	return "its groups are unknown"
}

func (g groupCost) amount(tenants *tenantname.Tenants) string {
	switch {
	case !g.known:
		return "an unknown number of offsets"
	case len(g.Offsets) == 0:
		return "no offsets in the topics that you may see"
	}
	offsets := phrase.Count(len(g.Offsets), "offset")
	topics := lists.Map(g.Topics, func(topic string) string { return tenantname.Name(topic).Show(tenants) })
	return fmt.Sprintf("%s in %s, with %s unread", offsets, abridged(topics), countIfKnown(g.Lag, "record"))
}

func countIfKnown(n *int64, noun string) string {
	if n == nil {
		return "an unknown number of " + noun + "s"
	}
	return phrase.Count(*n, noun)
}

func abridged(items []string) string {
	if len(items) > maxListed {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:maxListed], ", "), len(items)-maxListed)
	}
	return strings.Join(items, ", ")
}
