// Package mutationquota enforces controller_mutation_rate (KIP-599), which limits how many partitions a client creates and deletes.
//
// It is pure, like package rules, which tells it of each topic that a request changes.
package mutationquota

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// tokensPerPartition lets a bucket of whole tokens hold fractional rates.
const tokensPerPartition = 1e9

// strictFrom is the first version of each metered API whose clients understand THROTTLING_QUOTA_EXCEEDED.
var strictFrom = map[kmsg.Key]int16{kmsg.CreateTopics: 6, kmsg.DeleteTopics: 5, kmsg.CreatePartitions: 3}

// Quotas has a token bucket for each client with a quota. The zero value has full buckets, as a new active controller has in Kafka.
type Quotas struct {
	buckets ratelimit.Buckets[metadata.QuotaEntity]
}

// Meter begins a request of a client whose quota is averaged over a window. It returns nil for an API that is not metered.
func (q *Quotas) Meter(req kmsg.Request, quota clientquota.Match, window time.Duration, now time.Time) *Meter {
	version, metered := strictFrom[kmsg.Key(req.Key())]
	if !metered {
		return nil
	}
	bucket := q.buckets.Get(now, quota.Group, quota.Value*tokensPerPartition, window)
	return &Meter{bucket: bucket, now: now, strict: req.GetVersion() >= version}
}

// Meter charges one request. A nil Meter stands for a request without a quota.
type Meter struct {
	bucket *ratelimit.Bucket
	now    time.Time
	// strict means that the client understands a refusal. Others get what they ask for, and are throttled afterwards.
	strict  bool
	refused bool
	charged int64
}

// Charge counts partitions that are about to be created or deleted. Internal topics are free: all clients need them.
func (m *Meter) Charge(topic string, partitions int) error {
	if m == nil || internaltopic.ShardKindOf(topic) != internaltopic.NoShard {
		return nil
	}
	if m.strict && m.bucket.Delay(m.now) > 0 {
		m.refused = true
		return errcode.ThrottlingQuotaExceeded.Err()
	}
	m.charged += int64(partitions)
	m.bucket.Take(m.now, int64(partitions)*tokensPerPartition)
	return nil
}

// Finish sets the throttle time of the reply, and returns the partitions that were charged.
func (m *Meter) Finish(reply any) (charged int64) {
	if m == nil {
		return 0
	}
	if resp, ok := reply.(kmsg.SetThrottleResponse); ok && (m.refused || !m.strict) {
		resp.SetThrottle(int32((m.bucket.Delay(m.now) + time.Millisecond - 1).Milliseconds()))
	}
	return m.charged
}
