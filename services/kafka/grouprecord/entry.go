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

// Value is the value of an Entry: a pointer to the struct of its type, whose declaration is its schema; see fieldcodec's Struct.
type Value any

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

	TypeStreamsGroup:        {StreamsGroup, false, func() Value { return &StreamsEpoch{} }},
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
	c.Struct(v)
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
	c.Int16(&version)
	if version != entryValueVersion {
		return nil, fmt.Errorf("record type %d of group %q: unknown value version %d", recordType, e.Group, version)
	}
	e.Value = spec.newValue()
	if recordType == TypeConsumerPartitions {
		return e, nil
	}
	c.Struct(e.Value)
	if c.Err() != nil {
		return nil, fmt.Errorf("record type %d of group %q: %w", recordType, e.Group, c.Err())
	}
	return e, nil
}

// TargetEpoch is the group epoch for which the target assignment was computed, and when; 0 if that is unknown.
type TargetEpoch struct {
	Epoch       int32
	TimestampMs int64 `tag:"0"`
}

// TargetPartitions is the target assignment of a member of a consumer or share group.
type TargetPartitions struct{ Topics []TopicPartitions }

// TopicPartitions are partitions of a topic. Epochs holds the member epoch at which each was assigned, if it is of the same length.
type TopicPartitions struct {
	TopicID    uuid.UUID
	Partitions []int32
	Epochs     []int32 `tag:"0" nullable:"true"`
}
