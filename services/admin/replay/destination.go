// Package replay writes existing records into another topic: it finds out beforehand what would go wrong there, keeps keys together,
// and copies so that an interrupted copy can go on without duplicates.
//
// It works with any Kafka. It must never print, or keep state anywhere but in the cluster that it writes to.
package replay

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// Destination is what decides about the fate of a record in a topic.
type Destination struct {
	Topic      string
	Partitions int
	// MaxBatchBytes is max.message.bytes.
	MaxBatchBytes int
	// Unchecked means that the user may not read the topic's configs, so that nothing is known to be wrong with a record.
	Unchecked bool

	compacted, tiered bool
	// These are how far a timestamp may be from now, in milliseconds.
	retentionMs, beforeMs, afterMs int64
}

const defaultBatchBytes = 1 << 20

// Describe reads a topic's partitions and configs.
func Describe(ctx context.Context, admin *kafkaadmin.Admin, topic string) (*Destination, error) {
	partitions, err := admin.Partitions(ctx, kafkaadmin.Selection{Topic: topic})
	if err != nil {
		return nil, err
	}
	configs, err := configsOf(ctx, admin, topic) // producers often may not read configs
	d := NewDestination(topic, len(partitions), configs)
	d.Unchecked = err != nil
	return d, nil
}

// configsOf returns the values of some configs of a topic, or of all.
func configsOf(ctx context.Context, admin *kafkaadmin.Admin, topic string, keys ...string) (map[string]string, error) {
	described, err := admin.ConfigsOf(ctx, kafkaadmin.TopicResource, []string{topic}, keys...)
	return kafkaadmin.ValuesInForce(described[topic]), err
}

// NewDestination describes a topic with these configs. One that is missing sets no limit.
func NewDestination(topic string, partitions int, configs map[string]string) *Destination {
	limit := func(key string, otherwise int64) int64 {
		if n, err := strconv.ParseInt(configs[key], 10, 64); err == nil && n >= 0 {
			return n
		}
		return otherwise
	}
	policies := configdef.SplitList(configs["cleanup.policy"])
	d := &Destination{
		Topic: topic, Partitions: partitions, MaxBatchBytes: int(limit("max.message.bytes", defaultBatchBytes)),
		compacted: slices.Contains(policies, "compact"), tiered: configdef.RemoteStorageEnable.In(configs),
		retentionMs: math.MaxInt64, beforeMs: math.MaxInt64, afterMs: math.MaxInt64,
	}
	if configs["message.timestamp.type"] != "LogAppendTime" {
		d.beforeMs = limit("message.timestamp.before.max.ms", d.beforeMs)
		d.afterMs = limit("message.timestamp.after.max.ms", d.afterMs)
		if slices.Contains(policies, "delete") {
			d.retentionMs = limit("retention.ms", d.retentionMs)
		}
	}
	return d
}

// Trouble is a reason why a record should not be written.
type Trouble string

// The troubles.
const (
	NoPartition Trouble = "no-partition"
	Expired     Trouble = "expired"
	BadTime     Trouble = "timestamp"
	NoKey       Trouble = "no-key"
	TooLarge    Trouble = "too-large"
	// NoOrigin is that of a dead letter whose record cannot be restored.
	NoOrigin Trouble = "no-origin"
)

// Check returns the trouble of a record, if it has any. A zero timestamp stands for the time of writing. The size is not checked,
// since it depends on compression.
func (d *Destination) Check(r *kgo.Record, now time.Time) Trouble {
	ageMs := now.UnixMilli() - r.Timestamp.UnixMilli()
	if r.Timestamp.UnixMilli() < 0 { // Zero is far before 1970, and -1 is Kafka's "none".
		ageMs = 0
	}
	switch {
	case int(r.Partition) >= d.Partitions:
		return NoPartition
	case d.compacted && r.Key == nil:
		return NoKey
	case ageMs > d.beforeMs || -ageMs > d.afterMs:
		return BadTime
	case ageMs > d.retentionMs:
		return Expired
	}
	return ""
}

// LeastBatchBytes returns the size of an uncompressed batch that has only the record.
func LeastBatchBytes(r *kgo.Record) int {
	const attributesAndDeltasBytes = 3
	withLength := func(n int) int { return kbin.VarintLen(int32(n)) + n }
	size := attributesAndDeltasBytes + withLength(len(r.Key)) + withLength(len(r.Value)) + kbin.VarintLen(int32(len(r.Headers)))
	for _, h := range r.Headers {
		size += withLength(len(h.Key)) + withLength(len(h.Value))
	}
	return batchHeaderBytes + withLength(size)
}

// Explain says what would happen to records with a trouble. It continues a sentence that begins with their number.
func (d *Destination) Explain(t Trouble) string {
	switch t {
	case NoPartition:
		return fmt.Sprintf("would go to a partition that topic %q lacks: it has %d", d.Topic, d.Partitions)
	case Expired:
		return fmt.Sprintf("would be acknowledged and then deleted: the retention of topic %q is only %s",
			d.Topic, units.Readable("retention.ms", strconv.FormatInt(d.retentionMs, 10)))
	case BadTime:
		return fmt.Sprintf("would be refused by message.timestamp.before.max.ms or message.timestamp.after.max.ms of topic %q", d.Topic)
	case NoKey:
		return fmt.Sprintf("would be refused for having no key: topic %q is compacted", d.Topic)
	case TooLarge:
		return fmt.Sprintf("would be refused as too large: max.message.bytes of topic %q is %d", d.Topic, d.MaxBatchBytes)
	default:
		return "cannot be sent back: no header names an existing topic, or the original has left the log and the letter has no copy"
	}
}
