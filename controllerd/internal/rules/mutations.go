package rules

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/saturate"
	"chancery.example/chancery.git/services/lib/clientquota"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/ratelimit"
)

// tokensPerPartition lets a bucket of whole tokens hold fractional rates.
const tokensPerPartition = 1e9

// strictFrom is the first version of each metered API whose clients understand THROTTLING_QUOTA_EXCEEDED.
var strictFrom = map[kmsg.Key]int16{kmsg.CreateTopics: 6, kmsg.DeleteTopics: 5, kmsg.CreatePartitions: 3}

// mutationQuotas enforces controller_mutation_rate. As in Kafka, a new active controller starts with full buckets.
type mutationQuotas struct {
	buckets ratelimit.Buckets[metadata.QuotaEntity]

	// The request being decided; bucket is nil if it has no quota.
	bucket          *ratelimit.Bucket
	strict, refused bool
	charged         int64
}

func (q *mutationQuotas) reset() { *q = mutationQuotas{} }

// Mutations returns the partitions that the last call of Metered charged.
func (m *Manager) Mutations() int64 { return m.mutations.charged }

// Metered runs decide under a client's controller_mutation_rate, and sets the throttle time of its reply.
func (m *Manager) Metered(req kmsg.Request, principal, clientID string, decide func(*Manager) (Decision, error)) (Decision, error) {
	m.mutations.charged = 0
	version, metered := strictFrom[kmsg.Key(req.Key())]
	match, limited := clientquota.Resolve(m.image.ClientQuota, clientquota.ControllerMutationRate, clientquota.User(principal), clientID)
	if !metered || !limited {
		return decide(m)
	}
	q := &m.mutations
	q.bucket, q.strict, q.refused = m.mutationBucket(match), req.GetVersion() >= version, false
	defer func() { q.bucket = nil }()
	d, err := decide(m)
	if resp, ok := d.Reply.(kmsg.SetThrottleResponse); ok && (q.refused || !q.strict) {
		resp.SetThrottle(int32((q.bucket.Delay(m.now) + time.Millisecond - 1).Milliseconds()))
	}
	return d, err
}

func (m *Manager) mutationBucket(match clientquota.Match) *ratelimit.Bucket {
	seconds := m.settings.Node.Long("controller.quota.window.num") * m.settings.Node.Long("controller.quota.window.size.seconds")
	return m.mutations.buckets.Get(m.now, match.Group, match.Value*tokensPerPartition, saturate.Duration(seconds, time.Second))
}

// chargeMutation counts partitions that are about to be created or deleted. Internal topics are free: all clients need them.
func (m *Manager) chargeMutation(topic string, partitions int) error {
	q := &m.mutations
	if q.bucket == nil || internaltopic.ShardKindOf(topic) != internaltopic.NoShard {
		return nil
	}
	if q.strict && q.bucket.Delay(m.now) > 0 {
		q.refused = true
		return errcode.ThrottlingQuotaExceeded.Err()
	}
	q.charged += int64(partitions)
	q.bucket.Take(m.now, int64(partitions)*tokensPerPartition)
	return nil
}
