package grouprecord

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"

	"chancery.example/chancery.git/services/kafka/fieldcodec"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Entry is a record of a consumer, share or streams group.
type Entry struct {
	Type  int16
	Group string
	// Name is the member id or the regular expression; it is empty for records that a group has only one of.
	Name string
	// Value is nil in a tombstone.
	Value Value
}

// Value is the value of an Entry. One walk over its fields both reads and writes it.
type Value interface{ walk(c *fieldcodec.Codec) }

// The types of groups, as ListGroups names them.
const (
	ClassicGroup  = "classic"
	ConsumerGroup = "consumer"
	ShareGroup    = "share"
	StreamsGroup  = "streams"
)

// Layout lists the record types that consumer, share and streams groups each have.
type Layout struct {
	GroupType string
	// Group holds the group epoch, Target the epoch of the target assignment.
	Group, Target int16
	// Member, TargetMember and Current hold a member's metadata, target assignment and current assignment.
	Member, TargetMember, Current int16
}

// LayoutOf returns the record types of ConsumerGroup, ShareGroup or StreamsGroup.
func LayoutOf(groupType string) Layout {
	switch groupType {
	case ShareGroup:
		return Layout{groupType, TypeShareGroup, TypeShareTarget, TypeShareMember, TypeShareTargetMember, TypeShareCurrent}
	case StreamsGroup:
		return Layout{groupType, TypeStreamsGroup, TypeStreamsTarget, TypeStreamsMember, TypeStreamsTargetMember, TypeStreamsCurrent}
	}
	return Layout{groupType, TypeConsumerGroup, TypeConsumerTarget, TypeConsumerMember, TypeConsumerTargetMember, TypeConsumerCurrent}
}

var entryTypes = map[int16]struct {
	groupType string
	named     bool
	newValue  func() Value
}{
	TypeConsumerGroup:        {ConsumerGroup, false, func() Value { return &ConsumerEpoch{} }},
	TypeConsumerPartitions:   {ConsumerGroup, false, func() Value { return &ConsumerPartitions{} }},
	TypeConsumerMember:       {ConsumerGroup, true, func() Value { return &ConsumerMember{} }},
	TypeConsumerTarget:       {ConsumerGroup, false, func() Value { return &TargetEpoch{} }},
	TypeConsumerTargetMember: {ConsumerGroup, true, func() Value { return &TargetPartitions{} }},
	TypeConsumerCurrent:      {ConsumerGroup, true, func() Value { return &ConsumerCurrent{} }},
	TypeConsumerRegex:        {ConsumerGroup, true, func() Value { return &ConsumerRegex{} }},

	TypeShareMember:       {ShareGroup, true, func() Value { return &ShareMember{} }},
	TypeShareGroup:        {ShareGroup, false, func() Value { return &ShareEpoch{} }},
	TypeShareTarget:       {ShareGroup, false, func() Value { return &TargetEpoch{} }},
	TypeShareTargetMember: {ShareGroup, true, func() Value { return &TargetPartitions{} }},
	TypeShareCurrent:      {ShareGroup, true, func() Value { return &ShareCurrent{} }},
	TypeSharePartitions:   {ShareGroup, false, func() Value { return &SharePartitions{} }},

	TypeStreamsGroup:        {StreamsGroup, false, func() Value { return &StreamsEpoch{ValidatedTopologyEpoch: NoEpoch} }},
	TypeStreamsMember:       {StreamsGroup, true, func() Value { return &StreamsMember{} }},
	TypeStreamsTarget:       {StreamsGroup, false, func() Value { return &TargetEpoch{} }},
	TypeStreamsTargetMember: {StreamsGroup, true, func() Value { return &TargetTasks{} }},
	TypeStreamsCurrent:      {StreamsGroup, true, func() Value { return &StreamsCurrent{} }},
	TypeStreamsTopology:     {StreamsGroup, false, func() Value { return &StreamsTopology{} }},
}

// entryValueVersion is the only version that these values have.
const entryValueVersion int16 = 0

var errMalformed = errors.New("malformed record")

// GroupType returns the type of group that the record belongs to.
func (e *Entry) GroupType() string { return entryTypes[e.Type].groupType }

// AppendEntryKey appends the key of a record.
func AppendEntryKey(dst []byte, e *Entry) []byte {
	dst = kbin.AppendString(kbin.AppendInt16(dst, e.Type), e.Group)
	if entryTypes[e.Type].named {
		dst = kbin.AppendString(dst, e.Name)
	}
	return dst
}

// AppendValue appends a value with its version. It returns false for nil, which is a tombstone.
func AppendValue(dst []byte, v Value) ([]byte, bool) {
	if v == nil {
		return dst, false
	}
	c := fieldcodec.Write(kbin.AppendInt16(dst, entryValueVersion))
	v.walk(&c)
	return c.Written(), true
}

// Equal reports whether two values have the same encoding.
func Equal(a, b Value) bool {
	first, _ := AppendValue(make([]byte, 0, 256), a)
	both, _ := AppendValue(first, b)
	return bytes.Equal(first, both[len(first):])
}

func decodeEntry(recordType int16, key, value []byte) (*Entry, error) {
	spec, ok := entryTypes[recordType]
	if !ok {
		return nil, fmt.Errorf("%w: %d", ErrUnknownType, recordType)
	}
	k := kbin.Reader{Src: key[2:]}
	e := &Entry{Type: recordType, Group: k.String()}
	if spec.named {
		e.Name = k.String()
	}
	if !k.Ok() {
		return nil, fmt.Errorf("key of record type %d: %w", recordType, errMalformed)
	}
	if value == nil {
		return e, nil
	}
	c := fieldcodec.Read(value, errMalformed)
	var version int16
	if c.Int16(&version); version != entryValueVersion {
		return nil, fmt.Errorf("record type %d of group %q: unknown value version %d", recordType, e.Group, version)
	}
	e.Value = spec.newValue()
	if e.Value.walk(&c); c.Err() != nil {
		return nil, fmt.Errorf("record type %d of group %q: %w", recordType, e.Group, c.Err())
	}
	return e, nil
}

// TargetEpoch is the group epoch for which the target assignment was computed, and when; 0 if that is unknown.
type TargetEpoch struct {
	Epoch       int32
	TimestampMs int64
}

func (v *TargetEpoch) walk(c *fieldcodec.Codec) {
	c.Int32(&v.Epoch)
	c.Tags(int64Tag(&v.TimestampMs))
}

// TargetPartitions is the target assignment of a member of a consumer or share group.
type TargetPartitions struct{ Topics []TopicPartitions }

func (v *TargetPartitions) walk(c *fieldcodec.Codec) {
	walkTopics(c, &v.Topics)
	c.Tags()
}

// TopicPartitions are partitions of a topic. Epochs is nil or holds the member epoch at which each was assigned.
type TopicPartitions struct {
	TopicID    uuid.UUID
	Partitions []int32
	Epochs     []int32
}

func walkTopics(c *fieldcodec.Codec, topics *[]TopicPartitions) {
	fieldcodec.Array(c, topics, 18, func(c *fieldcodec.Codec, t *TopicPartitions) {
		c.UUID(&t.TopicID)
		walkPartitions(c, &t.Partitions, &t.Epochs)
	})
}

// walkPartitions walks the end of a struct: partitions, and their assignment epochs as tag 0.
func walkPartitions(c *fieldcodec.Codec, partitions, epochs *[]int32) {
	c.Int32s(partitions)
	c.Tags(fieldcodec.Tagged{Present: *epochs != nil, Walk: func(c *fieldcodec.Codec) { c.NullableInt32s(epochs) }})
	if c.Reading() && len(*epochs) != len(*partitions) {
		*epochs = nil
	}
}

// int64Tag is tag 0 with the default 0.
func int64Tag(v *int64) fieldcodec.Tagged {
	return fieldcodec.Tagged{Present: *v != 0, Walk: func(c *fieldcodec.Codec) { c.Int64(v) }}
}

// walkNullable walks a nullable struct, which starts with a byte that is positive if it is present.
func walkNullable[T any](c *fieldcodec.Codec, v **T, walk func(*fieldcodec.Codec, *T)) {
	present := int8(-1)
	if *v != nil {
		present = 1
	}
	if c.Int8(&present); present <= 0 {
		return
	}
	if c.Reading() {
		*v = new(T)
	}
	walk(c, *v)
}
