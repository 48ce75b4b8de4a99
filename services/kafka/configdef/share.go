package configdef

import (
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// DeadLetterTopicConfig is the group config that names a share group's dead-letter topic.
const DeadLetterTopicConfig = string(ErrorsDeadLetterQueueTopicName)

// ShareGroup holds the effective configs that govern the delivery of a share group's records.
type ShareGroup struct {
	LockDuration       time.Duration
	DeliveryCountLimit int16
	MaxRecordLocks     int64
	Renewable          bool
	ReadCommitted      bool
	// RetryBackoff is the delay after a record's first failed delivery. It doubles with each further one, up to MaxRetryBackoff.
	RetryBackoff, MaxRetryBackoff time.Duration
	// DeadLetterTopic is empty if the group has none.
	DeadLetterTopic string
	CopyDeadLetters bool

	offsetReset string
}

// ShareGroup resolves a group's configs against the node's defaults and bounds.
func (n *Node) ShareGroup(configs map[string]string) ShareGroup {
	return ShareGroup{
		LockDuration:       n.ShareLockDuration(configs),
		DeliveryCountLimit: int16(ShareDeliveryCountLimit.Of(n, configs)),
		MaxRecordLocks:     int64(SharePartitionMaxRecordLocks.Of(n, configs)),
		Renewable:          ShareRenewAcknowledgeEnable.Of(n, configs),
		ReadCommitted:      ShareIsolationLevel.Of(n, configs) == "read_committed",
		RetryBackoff:       saturate.Millis(ShareRetryBackoffMs.Of(n, configs)),
		MaxRetryBackoff:    saturate.Millis(ShareRetryBackoffMaxMs.Of(n, configs)),
		DeadLetterTopic:    ErrorsDeadLetterQueueTopicName.Of(n, configs),
		CopyDeadLetters:    ErrorsDeadLetterQueueCopyRecordEnable.Of(n, configs),
		offsetReset:        ShareAutoOffsetReset.Of(n, configs),
	}
}

// ShareLockDuration resolves ShareGroup.LockDuration alone.
func (n *Node) ShareLockDuration(configs map[string]string) time.Duration {
	return saturate.Millis(ShareRecordLockDurationMs.Of(n, configs))
}

// StartTimestamp returns share.auto.offset.reset as a ListOffsets timestamp: -2 for earliest, -1 for latest, or Unix milliseconds.
func (g *ShareGroup) StartTimestamp(now time.Time) int64 {
	if g.offsetReset == "earliest" {
		return -2
	}
	m := isoDuration.FindStringSubmatch(strings.TrimPrefix(g.offsetReset, "by_duration:"))
	if m == nil {
		return -1
	}
	number := func(text string) float64 {
		f, _ := strconv.ParseFloat(text, 64) // an absent part is 0, an absurd one +Inf
		return f
	}
	seconds := ((number(m[2])*24+number(m[4]))*60+number(m[5]))*60 + number(m[6]+"."+m[7])
	return int64(max(0, float64(now.UnixMilli())-seconds*1000))
}

// CheckDeadLetterTopic reports why a group's dead letters could not be written to its dead-letter topic. The topic's configs are
// checked only if it exists.
func (n *Node) CheckDeadLetterTopic(name string, exists bool, topicConfigs map[string]string) error {
	if prefix := ErrorsDeadLetterQueueTopicNamePrefix.Of(n); !strings.HasPrefix(tenant.PrefixOf(name).Cut(name), prefix) {
		return errcode.InvalidConfig.Errorf("%s: %q must start with %q (errors.deadletterqueue.topic.name.prefix).", DeadLetterTopicConfig, name, prefix)
	}
	if !exists {
		return nil
	}
	topic, err := n.Topic(topicConfigs)
	switch {
	case err != nil:
		return err
	case !topic.DeadLetterQueueEnable:
		return errcode.InvalidConfig.Errorf("%s: topic %q needs errors.deadletterqueue.group.enable=true.", DeadLetterTopicConfig, name)
	case topic.CleanupCompact:
		return errcode.InvalidConfig.Errorf("%s: topic %q needs cleanup.policy=delete; a compacted topic refuses dead letters without a key.",
			DeadLetterTopicConfig, name)
	}
	return nil
}
