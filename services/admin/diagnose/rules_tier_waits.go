package diagnose

import (
	"cmp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// This file has the findings about replicas that wait for the remote tier. A new leader that may lack records waits to learn where the
// remote segments end, because it would otherwise give their offsets to new records. If the answer cannot come, the operator ends the
// wait by accepting the loss, with an entry in the cluster's config log.accepted.losses. The findings have the command for that.

// checkTierWaits finds the new leaders and the local deletions that wait for the remote tier. A wait is Recovering if it is a new
// leader's. Its Offsets are then those that the leader lacks, and are empty while tiering has not said which.
func checkTierWaits(f *facts, c *findings) {
	var entries []string
	var lost []report.TierWait
	outlook := diskOutlook(f)
	for _, w := range f.tierWaits {
		waited := durationText(w.Seconds)
		reason := plain(cmp.Or(w.Reason, "no reason is known"))
		switch {
		case !w.Recovering:
			c.add(Finding{
				Severity: Warning, Check: "remote-unconfirmed", Summary: "with segments that stay past local retention",
				Cause: "A replica deletes an uploaded segment once the object store confirms its records, and that does not happen.",
				Next:  "Remove the failure that the proof names; the segments then go by themselves." + outlook,
			}, "replica", "%s:%d: node %d has kept offsets %s for %s: %s",
				tenantname.Name(w.Topic), w.Partition, w.Node, w.Offsets.String(), waited, reason).about(w.Topic)
		case w.Offsets.End == 0 && w.NoTimeout:
			c.partition(Finding{
				Severity: Critical, Check: "lost-log-awaits-tiering", Summary: "whose leader may lack the history, and waits for tiering",
				Cause: "The leader has no log, or was out of sync. The history may be intact in the object store, and only tiering can say where it ends.",
				Next: "Start a tiering instance, and the nodes of __remote_log_metadata. Only if you cannot wait for that, give the history up; " +
					"the first new record then makes it unreadable for good.",
			}, w.TopicPartition, "node %d has waited for %s: %s", w.Node, waited, reason)
			lost = append(lost, w)
		case w.Offsets.End == 0:
			c.partition(Finding{
				Severity: Critical, Check: "leader-awaits-tiering", Summary: "whose new leader waits for tiering",
				Cause: "The leader was elected out of sync, and tiering has not said whether remote segments continue its log.",
				Next:  "Start a tiering instance, or raise log.recovery.tiering.timeout.ms. After that time the leader leaves such segments behind.",
			}, w.TopicPartition, "node %d has waited for %s: %s", w.Node, waited, reason)
		case strings.HasPrefix(w.Reason, report.RebuildingIndex):
			c.partition(Finding{
				Severity: Critical, Check: "leader-awaits-index", Summary: "whose new leader waits for an index object",
				Cause: "The leader was elected out of sync, and the index of its remote segments is lost.",
				Next:  "Give nothing up. Tiering rebuilds the index, normally within a minute.",
			}, w.TopicPartition, "node %d has waited for %s: %s", w.Node, waited, reason)
		default:
			c.partition(Finding{
				Severity: Critical, Check: "leader-awaits-store", Summary: "whose new leader waits for the object store",
				Cause: "The leader was elected out of sync. Remote segments have later records, but it cannot go on behind them yet.",
				Next:  "Restore the store or the objects. Only if that is impossible, give the offsets up; new records then reuse them.",
			}, w.TopicPartition, "node %d has waited for offsets %s for %s: %s", w.Node, w.Offsets.String(), waited, reason)
			entries = append(entries, configdef.Loss{
				TopicPartition: kafka.TopicPartition(w.TopicPartition), FirstOffset: w.Offsets.Start, LastOffset: w.Offsets.End - 1,
			}.String())
		}
	}
	c.offerToAccept("leader-awaits-store", entries)
	unknown := lostLogEntries(lost, func(w report.TierWait) string { return w.Topic })
	if len(unknown) > maxTopicEntries && !f.narrowed() {
		unknown = lostLogEntries(lost, func(report.TierWait) string { return "" })
	}
	c.offerToAccept("lost-log-awaits-tiering", unknown)
}

// maxTopicEntries is how many entries for single topics a command has, before it names whole nodes.
const maxTopicEntries = 10

// lostLogEntries returns one entry of log.accepted.losses for the waits of each node and topic. If topicOf returns "", the entry is for
// all topics of the node. The lost offsets are unknown, so FirstOffset and LastOffset hold the times at which the first and the last
// wait began.
func lostLogEntries(waits []report.TierWait, topicOf func(report.TierWait) string) (entries []string) {
	spans := map[kafka.TopicPartition]configdef.Loss{}
	for _, w := range waits {
		loss := configdef.LossOfUnknown(topicOf(w), w.Node, w.BeganMs, w.BeganMs)
		if others, has := spans[loss.TopicPartition]; has {
			loss.FirstOffset = min(loss.FirstOffset, others.FirstOffset)
			loss.LastOffset = max(loss.LastOffset, others.LastOffset)
		}
		spans[loss.TopicPartition] = loss
	}
	for _, loss := range spans {
		entries = append(entries, loss.String())
	}
	slices.Sort(entries)
	return entries
}

// offerToAccept gives a finding one command that names all its losses, also those that the proof leaves out.
func (c *findings) offerToAccept(check string, entries []string) {
	for _, d := range c.all {
		if d.Check == check {
			d.Commands = []string{"chancery configs set cluster log.accepted.losses+=" + strings.Join(entries, ",")}
		}
	}
}

// checkLeftBehind reports the remote records that a leader has gone on without. The finding lasts for the topic's retention and can
// rarely be cleared, so it is a warning only for whoever asks about the topic. The election has its own findings.
func checkLeftBehind(f *facts, c *findings) {
	for _, t := range f.tiers {
		if t.LeftBehind.End > 0 {
			c.partition(Finding{
				Severity: f.ifAsked(), Check: "remote-left-behind", Summary: "with remote records that are not in the log",
				Cause: "A leader that was elected out of sync has gone on without them, and reuses their offsets.",
				Next: "If the log is still empty, keep producers away and restart its leader's node before you accept the loss, which brings them back. " +
					"Otherwise tell the owners of the topics. The objects stay in the store for the topic's retention, and the finding ends with them.",
			}, t.TopicPartition, "offsets %s", t.LeftBehind.String())
		}
	}
}
