package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file explains why producers fail or are slow: too few replicas in sync, refused records, a partition with most of the traffic,
// and quotas.

const (
	// A partition is hot with over half of its topic's bytes and over hotFactor times an even share.
	hotFactor         = 2
	hotBytesPerSecond = 1 << 20
	// persistentRefusals tell a misconfigured producer from a single bad record.
	persistentRefusals = 10
	// Clients below this share of a limit are not held at it, and only a delay of noticeableDelay or more is worth a finding.
	heldAtLimit     = 0.5
	noticeableDelay = time.Second
)

func checkMinISR(f *facts, c *findings) {
	for name, p := range f.partitions {
		if p.Leader >= 0 && len(p.ISR) < len(p.Replicas) && len(p.ISR) < f.minISR(p) {
			c.partition(Finding{
				Severity: Critical, Check: "produce-refused", Summary: "refusing acks=all",
				Cause: fmt.Sprintf("Without %s the ISR is smaller than min.insync.replicas.", nodesText(outOfSync(p))),
				Next:  "Bring the replicas back; the under-replicated findings say how. Lowering min.insync.replicas trades durability for writes.",
			}, name, "ISR %s; min.insync.replicas=%d", idsText(p.ISR), f.minISR(p))
		}
	}
}

func checkRefusals(f *facts, c *findings) {
	for _, r := range f.refusals {
		finding := Finding{
			Severity: Warning, Check: "produce-refused", Summary: "refusing records", Cause: "The leader answers " + plain(r.Error) + ".",
			Runbook: "docs/reference/errors.md",
			Next:    "Find the producer by this error in its log.",
		}
		switch r.Error {
		case errcode.NotEnoughReplicas.Name():
			continue // checkMinISR knows whether it still holds.
		case errcode.KafkaStorageError.Name():
			// Only operators see disks, and so know that the trouble is over.
			if r.Recovered || len(f.services) > 0 && !f.diskFull(r.Node) {
				continue
			}
			finding.Severity = Critical
			finding.Runbook = "disk-full"
			finding.Cause = fmt.Sprintf("A disk of the leader, node %d, is full.", r.Node)
			finding.Next = "Free space on it; writes then resume."
		case errcode.MessageTooLarge.Name(), errcode.RecordListTooLarge.Name():
			finding.Cause = "Batches are larger than the topic allows."
			finding.Next = "Send smaller batches, or raise max.message.bytes and segment.bytes."
		case errcode.InvalidTimestamp.Name():
			finding.Cause = "Timestamps are too far from the broker's clock."
			finding.Next = "Correct the producer's clock or unit, or raise message.timestamp.before.max.ms or message.timestamp.after.max.ms."
		case errcode.InvalidRecord.Name():
			finding.Cause = "Records fail validation."
			finding.Next = "Correct the producer. The usual mistake is a record without a key in a compacted topic."
		}
		if finding.Severity == Critical || r.Count >= persistentRefusals || f.narrowed() {
			c.partition(finding, r.TopicPartition, "%s, the last %s ago: %s", phrase.Count(r.Count, "refusal"), durationText(r.AgeSeconds), plain(cmp.Or(r.Message, r.Error)))
		}
	}
}

// dominates reports whether one partition's share of a total is out of proportion. Of two partitions neither can be, since an even
// share is half already.
func dominates(share float64, partitions int) bool {
	return share > 0.5 && share*float64(partitions) > hotFactor
}

func checkHotPartitions(f *facts, c *findings) {
	sizes := lists.Index(f.topics, func(t kafkaadmin.Topic) (string, int) { return t.Name, len(t.Partitions) })
	for _, l := range f.loads {
		if dominates(l.TopicShare, sizes[l.Topic]) && (l.BytesInPerSecond >= hotBytesPerSecond || slices.Contains(f.Topics, l.Topic)) {
			c.partition(Finding{
				Severity: Info, Check: "hot-partition", Summary: "with most of a topic's traffic",
				Cause: "A frequent key, or the partitioner, sends most records to one partition.",
				Next:  "Find the producer and look at its keys.", Commands: []string{"chancery clients list --by bytes"},
			}, l.TopicPartition, "%s/s on node %d, %.0f%% of a topic with %d partitions", phrase.Size(l.BytesInPerSecond), l.Leader, 100*l.TopicShare, sizes[l.Topic])
		}
	}
}

// checkThrottles reports the clients that a quota has delayed lately. Clients that are well below their limit again are left out if the
// delay was short, and are only information once a longer delay has passed.
func checkThrottles(f *facts, c *findings) {
	names := report.NamesOf(f.services)
	for _, t := range f.throttles {
		used := max(t.Rate, t.ClusterRate)
		delay := time.Duration(t.ThrottleMs) * time.Millisecond
		since := f.now.Sub(t.LastThrottled)
		low := used < heldAtLimit*t.Limit
		if since > report.RateWindow || low && delay < noticeableDelay || !f.concerns(f.ownerOf(t)) {
			continue
		}
		finding := Finding{
			Severity: Warning, Check: "throttled", Summary: "Clients are throttled",
			Cause: fmt.Sprintf("They have reached %s=%s, which is set on %s.", t.Quota, strconv.FormatFloat(t.Limit, 'f', -1, 64), f.said(t.Entity)),
			Next:  "Raise the limit, or have the clients do less.", Commands: []string{"chancery quotas list"},
		}
		if strings.HasPrefix(t.Entity, "tenant=") {
			finding.Commands = nil
		}
		if t.Quota == tenant.NearlyFullQuota {
			finding.Cause = fmt.Sprintf("They are slowed down because %s has nearly reached a limit on its stored bytes.", f.said(t.Entity))
			finding.Next = "Delete some of the tenant's records, or raise the limit that 'chancery tenants usage' shows."
		}
		if low && since > delay && t.Quota != tenant.NearlyFullQuota {
			finding.Severity = Info
			finding.Summary = "Clients were delayed after a burst"
			finding.Cause = fmt.Sprintf("They exceeded %s=%s, which is set on %s, and are well below it now.", t.Quota, strconv.FormatFloat(t.Limit, 'f', -1, 64), f.said(t.Entity))
			finding.Next = "If such bursts must not wait, raise the limit."
		}
		if f.narrowed() {
			finding.Severity = Info // Quotas apply to clients, which may have nothing to do with the topic or group.
		}
		rate := quotaRateText(t.Quota, t.Rate)
		if t.ClusterRate > 0 {
			rate += fmt.Sprintf(", and %s on all gateways", quotaRateText(t.Quota, t.ClusterRate))
		}
		c.add(finding, "", "%s on gateway %s: %s; last delayed by %s, in total by %s",
			f.said(t.Clients), plain(names.Of(t.Gateway)), rate, durationText(float64(t.ThrottleMs)/1000), durationText(t.ThrottledSeconds))
	}
}

// quotaRateText gives a rate the unit of its quota.
func quotaRateText(quota string, rate float64) string {
	switch {
	case units.Of(quota) == units.BytesPerSecond:
		return phrase.Size(rate) + "/s"
	case quota == "request_percentage":
		return fmt.Sprintf("%.0f%% of a thread's time", rate)
	case quota == "controller_mutation_rate":
		return fmt.Sprintf("%.1f partitions/s", rate)
	case quota == "request.rate":
		return fmt.Sprintf("%.0f requests/s", rate)
	}
	return fmt.Sprintf("%.0f/s", rate)
}
