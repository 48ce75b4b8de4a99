package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// Name returns "topic:partition", the form that ParseSelection reads.
func (tp TopicPartition) Name() string { return tp.Topic + ":" + strconv.Itoa(int(tp.Partition)) }

// Shown is Name for a table.
func (tp TopicPartition) Shown() tenantname.Name { return tenantname.Name(tp.Name()) }

func (tp TopicPartition) compare(o TopicPartition) int {
	return cmp.Or(cmp.Compare(tp.Topic, o.Topic), cmp.Compare(tp.Partition, o.Partition))
}

func (tp TopicPartition) key() TopicPartition { return tp }

func (tp TopicPartition) wrap(err error) error { return about("partition", tp.Name(), err) }

// partitioned is any type that embeds a TopicPartition.
type partitioned interface{ key() TopicPartition }

func sortByPartition[T partitioned](s []T) []T {
	slices.SortStableFunc(s, func(a, b T) int { return a.key().compare(b.key()) })
	return s
}

func setOf[T partitioned](s []T) kadm.TopicsSet {
	set := kadm.TopicsSet{}
	for _, p := range s {
		set.Add(p.key().Topic, p.key().Partition)
	}
	return set
}

func indexOf[T partitioned](s []T) map[TopicPartition]T {
	return lists.Index(s, func(p T) (TopicPartition, T) { return p.key(), p })
}

func byTopic[T partitioned](s []T) map[string][]T {
	return lists.Group(s, func(p T) string { return p.key().Topic })
}

// Partition is a partition's placement and, where a method says so, its offsets and size.
type Partition struct {
	TopicPartition
	// Leader is -1 while the partition is offline.
	Leader          int32   `json:"leader"`
	LeaderEpoch     int32   `json:"leader_epoch"`
	Replicas        []int32 `json:"replicas"`
	ISR             []int32 `json:"isr"`
	OfflineReplicas []int32 `json:"offline_replicas"`
	// AddingReplicas are those that a reassignment has yet to fill. Only Topics sets them.
	AddingReplicas []int32 `json:"adding_replicas,omitempty"`
	StartOffset    *int64  `json:"start_offset"`
	// EndOffset is the high watermark.
	EndOffset *int64 `json:"end_offset"`
	// SizeBytes is the size of the largest replica on its disk.
	SizeBytes *int64 `json:"size_bytes"`
	// RemoteBytes is the size in the remote tier, part of which may be on the disk too. It is nil unless Chancery tiers the partition.
	RemoteBytes *int64 `json:"remote_bytes,omitempty"`
	// RemoteUnknown means that the partition is tiered, but that nobody has told that size.
	RemoteUnknown bool `json:"remote_bytes_unknown,omitempty"`
	// RemoteCompaction is zero unless the partition is compacted and tiered.
	RemoteCompaction report.RemoteCompaction `json:"remote_compaction,omitzero"`
	TopicID          [16]byte                `json:"-"`
}

// OutOfSync returns the replicas that should be in the ISR, and are not.
func (p Partition) OutOfSync() []int32 { return without(without(p.Replicas, p.ISR), p.AddingReplicas) }

// Selection is some partitions of a topic; none listed means all.
type Selection struct {
	Topic      string
	Partitions []int32
}

// Whole selects all partitions of topics.
func Whole(topics ...string) []Selection {
	return lists.Map(topics, func(topic string) Selection { return Selection{Topic: topic} })
}

// Only selects just this partition.
func (tp TopicPartition) Only() Selection { return Selection{tp.Topic, []int32{tp.Partition}} }

// Of picks the selected ones from all partitions of the topic.
func (s Selection) Of(all []Partition) (selected []Partition, err error) {
	if len(s.Partitions) == 0 {
		return all, nil
	}
	for _, id := range lists.Distinct(s.Partitions) {
		if id < 0 || int(id) >= len(all) {
			return nil, fmt.Errorf("topic %q has no partition %d: it has 0 to %d", s.Topic, id, len(all)-1)
		}
		selected = append(selected, all[id])
	}
	return selected, nil
}

// ParseSelection reads "topic" or "topic:0,1".
func ParseSelection(text string) (Selection, error) {
	topic, list, listed := strings.Cut(text, ":")
	s := Selection{Topic: topic}
	var err error
	if listed {
		s.Partitions, err = ParseIDs(list)
	}
	if topic == "" || err != nil {
		return s, fmt.Errorf("%q is not TOPIC or TOPIC:PARTITION,..., such as orders:0,1", text)
	}
	return s, nil
}

// ParseSelections reads a list such as "orders, payments:0,1". A number after a partition and a comma is another partition.
func ParseSelections(text string) ([]Selection, error) {
	// The commas between partitions become colons for a moment, so that the list can be split at the others: "a:0,1,b" becomes "a:0:1
	// b".
	joined := partitionList.ReplaceAllStringFunc(text, func(list string) string { return ":" + strings.Join(lists.Split(list[1:]), ":") + " " })
	return lists.Try(lists.Split(joined), func(item string) (Selection, error) {
		if topic, partitions, listed := strings.Cut(item, ":"); listed {
			item = topic + ":" + strings.ReplaceAll(partitions, ":", ",")
		}
		return ParseSelection(item)
	})
}

var partitionList = regexp.MustCompile(`:\s*\d+(\s*,\s*\d+)*(\s|,|$)`)

// ParseIDs reads a list of partition or node ids.
func ParseIDs(text string) ([]int32, error) {
	fields := lists.Split(text)
	if len(fields) == 0 { // An empty list would mean all.
		fields = []string{text}
	}
	return lists.Try(fields, func(field string) (int32, error) {
		id, err := strconv.ParseUint(field, 10, 31)
		if err != nil {
			return 0, fmt.Errorf("%q is not an id: expected a whole number from 0", field)
		}
		return int32(id), nil
	})
}

// Partitions returns the placement of the selected partitions, which must exist, or of all without a selection.
func (a *Admin) Partitions(ctx context.Context, selections ...Selection) ([]Partition, error) {
	topics, refused, err := a.metadata(ctx, lists.Map(selections, func(s Selection) string { return s.Topic }))
	err = errors.Join(append(refused, err)...)
	if err != nil || len(selections) == 0 {
		return partitionsOf(topics), err
	}
	all := byTopic(partitionsOf(topics))
	selected, err := lists.Try(selections, func(s Selection) ([]Partition, error) { return s.Of(all[s.Topic]) })
	return slices.CompactFunc(sortByPartition(slices.Concat(selected...)), func(a, b Partition) bool { return a.key() == b.key() }), err
}

func partitionsOf(topics []Topic) []Partition {
	return lists.Flat(topics, func(t Topic) []Partition { return t.Partitions })
}

// existing returns those of the wanted partitions that exist and that the user may see.
func (a *Admin) existing(ctx context.Context, wanted kadm.TopicsSet) ([]Partition, error) {
	if len(wanted) == 0 {
		return nil, nil
	}
	topics, _, err := a.metadata(ctx, wanted.Topics())
	return slices.DeleteFunc(partitionsOf(topics), func(p Partition) bool { return !wanted.Lookup(p.Topic, p.Partition) }), err
}

// Isolation says whether the records of open and aborted transactions count.
type Isolation int8

// Kafka's isolation levels.
const (
	ReadUncommitted Isolation = iota
	ReadCommitted
)

// Special timestamps of ListOffsets.
const (
	latestTimestamp   = -1
	earliestTimestamp = -2
)

// Offsets holds an offset for each of some partitions.
type Offsets map[TopicPartition]int64

func (a *Admin) listOffsets(ctx context.Context, partitions []Partition, timestamp int64, isolation Isolation) (Offsets, error) {
	offsets := make(Offsets, len(partitions))
	err := a.lookUpOffsets(ctx, partitions, timestamp, isolation, func(tp TopicPartition, offset, _ int64) { offsets[tp] = offset })
	return offsets, err
}

func (a *Admin) lookUpOffsets(ctx context.Context, partitions []Partition, timestamp int64, isolation Isolation,
	found func(tp TopicPartition, offset, timestampMs int64),
) error {
	partitions, errs := online(partitions)
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = int8(isolation)
	for topic, partitions := range byTopic(partitions) {
		rt := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, p := range partitions {
			rp := kmsg.NewListOffsetsRequestTopicPartition()
			rp.Partition = p.Partition
			rp.Timestamp = timestamp
			rt.Partitions = append(rt.Partitions, rp)
		}
		req.Topics = append(req.Topics, rt)
	}
	if len(req.Topics) == 0 {
		return errors.Join(errs...)
	}
	err := sharded(ctx, a, req, func(_ int32, resp *kmsg.ListOffsetsResponse) {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if tp := (TopicPartition{t.Topic, p.Partition}); p.ErrorCode != 0 {
					errs = append(errs, tp.wrap(codeError(p.ErrorCode, nil)))
				} else {
					found(tp, p.Offset, p.Timestamp)
				}
			}
		}
	})
	return errors.Join(append(errs, err)...)
}

// online leaves out the partitions without a leader, for which the client would retry until its timeout, and has an error for each.
func online(partitions []Partition) ([]Partition, []error) {
	offline := lists.Filter(partitions, func(p Partition) bool { return p.Leader < 0 })
	errs := lists.Map(offline, func(p Partition) error { return p.wrap(errOffline()) })
	return lists.Filter(partitions, func(p Partition) bool { return p.Leader >= 0 }), errs
}

func errOffline() error { return &Error{kerr.LeaderNotAvailable, "it has no leader"} }

// Bounds are the first offset of each of some partitions, and the offset after its last record.
type Bounds struct{ Start, End Offsets }

// Bounds returns the log start offsets, and the high watermarks or last stable offsets.
func (a *Admin) Bounds(ctx context.Context, partitions []Partition, isolation Isolation) (Bounds, error) {
	// In this order no start can be past its end.
	start, startErr := a.listOffsets(ctx, partitions, earliestTimestamp, isolation)
	answering := slices.DeleteFunc(slices.Clone(partitions), func(p Partition) bool { return lookup(start, p.key()) == nil })
	end, endErr := a.listOffsets(ctx, answering, latestTimestamp, isolation)
	return Bounds{start, end}, errors.Join(startErr, endErr)
}

func lookup[K comparable](m map[K]int64, key K) *int64 {
	if n, ok := m[key]; ok {
		return &n
	}
	return nil
}
