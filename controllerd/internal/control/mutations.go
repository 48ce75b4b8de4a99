package control

import (
	"maps"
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
	buckets map[metadata.QuotaEntity]*ratelimit.Bucket
	// pruneAt is the number of buckets at which the full ones are dropped.
	pruneAt int

	// The request being decided; bucket is nil if it has no quota.
	bucket          *ratelimit.Bucket
	strict, refused bool
}

func (q *mutationQuotas) reset() {
	*q = mutationQuotas{buckets: map[metadata.QuotaEntity]*ratelimit.Bucket{}}
}

// Metered runs decide under a client's controller_mutation_rate, and sets the throttle time of its reply.
func (m *Manager) Metered(req kmsg.Request, principal, clientID string, decide func(*Manager) (Decision, error)) (Decision, error) {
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
	q := &m.mutations
	if len(q.buckets) >= q.pruneAt {
		maps.DeleteFunc(q.buckets, func(_ metadata.QuotaEntity, b *ratelimit.Bucket) bool { return b.Full(m.now) })
		q.pruneAt = 2*len(q.buckets) + 1
	}
	b := q.buckets[match.Group]
	if b == nil {
		seconds := m.settings.Node.Long("controller.quota.window.num") * m.settings.Node.Long("controller.quota.window.size.seconds")
		b = &ratelimit.Bucket{Burst: saturate.Duration(seconds, time.Second)}
		q.buckets[match.Group] = b
	}
	b.SetRate(m.now, match.Value*tokensPerPartition)
	return b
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
	q.bucket.Take(m.now, int64(partitions)*tokensPerPartition)
	return nil
}
