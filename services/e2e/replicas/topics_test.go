package replicas

import (
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// policy is how a topic keeps its records.
type policy string

const (
	plain     policy = "plain"
	compacted policy = "compacted"
	// A tiered topic also has its remote records on the leader's disk, and a remoteOnly one does not.
	tiered     policy = "tiered"
	remoteOnly policy = "remote-only"
	// onceCompacted topics become tiered at the end of the history.
	onceCompacted policy = "once-compacted"
)

// origin is where a topic's first records come from.
type origin string

const (
	produced origin = "produced"
	mirrored origin = "mirrored"
	restored origin = "restored"
)

// topic is a kind of partition, and the model of its records.
type topic struct {
	name   string
	policy policy
	origin origin
	// shared topics are also read by a tenant.
	shared bool
	// original is the topic of which a restored one is a copy.
	original   *topic
	partitions []partition
}

// allTopics has each policy with each origin. Each policy and each origin has shared topics and others.
func allTopics(partitions int) (all []*topic) {
	add := func(name string, p policy, o origin, original *topic) *topic {
		t := &topic{name: name, policy: p, origin: o, shared: len(all)%2 == 0, original: original, partitions: make([]partition, partitions)}
		if p == compacted || p == onceCompacted {
			for i := range t.partitions {
				t.partitions[i].compactedBelow = math.MaxInt64
			}
		}
		all = append(all, t)
		return t
	}
	for _, p := range []policy{plain, compacted, tiered, remoteOnly, onceCompacted} {
		own := add("produced-"+string(p), p, produced, nil)
		mirror := add("mirrored-"+string(p), p, mirrored, nil)
		add("restored-"+string(p), p, restored, own)
		if p == remoteOnly {
			add("restored-mirror", p, restored, mirror)
		}
	}
	return all
}

func (t *topic) compacts() bool { return t.partitions[0].compactedBelow == math.MaxInt64 }

// partition has the committed records of one partition.
type partition struct {
	records []*kgo.Record
	// Records below start are trimmed, and those below compactedBelow may have been compacted.
	start, compactedBelow int64
}

// end is the offset after the marker of the last committed transaction.
func (p *partition) end() int64 { return p.records[len(p.records)-1].Offset + 2 }

const transactionRecords = 5

// nextTransaction begins with a record that compaction removes, so that leader epochs lose their first offsets. It deletes a key of
// the transaction before, and ends with a record that stays.
func (p *partition) nextTransaction(topic string, number int32) [transactionRecords]*kgo.Record {
	n := len(p.records) / transactionRecords
	record := func(key string, value []byte) *kgo.Record {
		return &kgo.Record{Topic: topic, Partition: number, Key: []byte(key), Value: value}
	}
	value := fmt.Appendf(nil, "%s:%d:%0*d", topic, number, 1+n*37%90, n)
	return [...]*kgo.Record{
		record("replaced", value), record(fmt.Sprint("deleted-", n), value), record(fmt.Sprint("deleted-", n-1), nil),
		record(fmt.Sprint("empty-", n), []byte{}), record(fmt.Sprint("kept-", n), value),
	}
}

func describe(r *kgo.Record) string {
	return fmt.Sprintf("offset %d at %d: %s=%q (null: %v)", r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Value == nil)
}

// judge returns an error unless a reader got exactly the committed records, less what was trimmed or may be compacted. It also returns
// the keys that the reader got without their tombstones.
func (p *partition) judge(got []*kgo.Record) (undeleted []string, _ error) {
	seen := map[string]bool{}
	for i, want := range p.records {
		key := string(want.Key)
		replaces := func(r *kgo.Record) bool { return string(r.Key) == key }
		switch {
		case want.Offset < p.start:
		case len(got) > 0 && got[0].Offset <= want.Offset:
			if describe(got[0]) != describe(want) {
				return nil, fmt.Errorf("got %s, want %s", describe(got[0]), describe(want))
			}
			seen[key] = true
			got = got[1:]
		case want.Offset >= p.compactedBelow, want.Value != nil && !slices.ContainsFunc(p.records[i+1:], replaces):
			return nil, fmt.Errorf("%s is missing", describe(want))
		case want.Value == nil && seen[key]:
			undeleted = append(undeleted, key)
		}
	}
	if len(got) > 0 {
		return nil, fmt.Errorf("got %s, which was not committed", describe(got[0]))
	}
	return undeleted, nil
}
