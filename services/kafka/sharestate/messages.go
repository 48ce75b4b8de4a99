package sharestate

import (
	"reflect"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Entry is one partition of a request or response of the share state APIs. Each API uses some fields of State.
type Entry struct {
	kafka.TopicIDPartition
	State
	// Err is set in responses only.
	Err error
}

// Failed returns the results of entries that all failed with err.
func Failed(entries []Entry, err error) []Entry {
	results := make([]Entry, len(entries))
	for i := range entries {
		results[i] = Entry{TopicIDPartition: entries[i].TopicIDPartition, Err: err}
	}
	return results
}

// NewRequest builds a request of a share state API, keeping the order of the entries.
func NewRequest(op kmsg.Key, group string, entries []Entry) kmsg.Request {
	req := op.Request()
	copyByName(reflect.ValueOf(req).Elem(), reflect.ValueOf(message{group, nest(entries)}))
	return req
}

// ParseRequest is the inverse of NewRequest. The group is empty for a request of any other API.
func ParseRequest(req kmsg.Request) (group string, entries []Entry) { return parse(req) }

// NewResponse is like NewRequest for a response.
func NewResponse(op kmsg.Key, entries []Entry) kmsg.Response {
	resp := op.Response()
	copyByName(reflect.ValueOf(resp).Elem(), reflect.ValueOf(message{Topics: nest(entries)}))
	return resp
}

// ParseResponse is the inverse of NewResponse.
func ParseResponse(resp kmsg.Response) []Entry {
	_, entries := parse(resp)
	return entries
}

// The ten messages of the share state APIs have one shape. These types have the fields of all of them, under kmsg's names.
type (
	message struct {
		GroupID string
		Topics  []wireTopic
	}
	wireTopic struct {
		TopicID    [16]byte
		Partitions []wirePartition
	}
	wirePartition struct {
		Partition               int32
		StateEpoch, LeaderEpoch int32
		StartOffset             int64
		DeliveryCompleteCount   int32
		StateBatches            []wireBatch
		ErrorCode               int16
		ErrorMessage            *string
	}
	wireBatch = kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch
)

// copyByName copies the fields that both types have.
func copyByName(to, from reflect.Value) {
	switch {
	case to.Type() == from.Type():
		to.Set(from)
	case to.Kind() == reflect.Slice:
		to.Set(reflect.MakeSlice(to.Type(), from.Len(), from.Len()))
		for i := range from.Len() {
			copyByName(to.Index(i), from.Index(i))
		}
	default:
		for _, at := range commonFields(to.Type(), from.Type()) {
			copyByName(to.Field(at.to), from.Field(at.from))
		}
	}
}

type fieldPair struct{ to, from int }

// fieldPairs keeps what commonFields has found, because each acknowledgement of a share consumer comes this way.
var fieldPairs sync.Map

func commonFields(to, from reflect.Type) (pairs []fieldPair) {
	if known, ok := fieldPairs.Load([2]reflect.Type{to, from}); ok {
		return known.([]fieldPair)
	}
	for field := range to.Fields() {
		if source, ok := from.FieldByName(field.Name); ok {
			pairs = append(pairs, fieldPair{field.Index[0], source.Index[0]})
		}
	}
	fieldPairs.Store([2]reflect.Type{to, from}, pairs)
	return pairs
}

func nest(entries []Entry) (topics []wireTopic) {
	for i, e := range entries {
		p := wirePartition{
			Partition: e.Partition, StateEpoch: e.StateEpoch, LeaderEpoch: e.LeaderEpoch, StartOffset: e.StartOffset,
			DeliveryCompleteCount: e.DeliveryCompleteCount, StateBatches: make([]wireBatch, len(e.Batches)),
		}
		for j, b := range e.Batches {
			p.StateBatches[j] = wireBatch{
				FirstOffset: b.FirstOffset, LastOffset: b.LastOffset, DeliveryState: int8(b.State), DeliveryCount: b.DeliveryCount,
			}
		}
		if e.Err != nil {
			p.ErrorCode, p.ErrorMessage = int16(errcode.Of(e.Err)), new(errcode.Text(e.Err))
		}
		if i == 0 || e.TopicID != entries[i-1].TopicID {
			topics = append(topics, wireTopic{TopicID: e.TopicID})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, p)
	}
	return topics
}

func parse(wire interface{ Key() int16 }) (group string, entries []Entry) {
	if op := kmsg.Key(wire.Key()); op < kmsg.InitializeShareGroupState || op > kmsg.ReadShareGroupStateSummary {
		return "", nil
	}
	var m message
	copyByName(reflect.ValueOf(&m).Elem(), reflect.ValueOf(wire).Elem())
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			s := State{p.StateEpoch, p.LeaderEpoch, p.StartOffset, p.DeliveryCompleteCount, nil}
			for _, b := range p.StateBatches {
				s.Batches = append(s.Batches, Batch{b.FirstOffset, b.LastOffset, DeliveryState(b.DeliveryState), b.DeliveryCount})
			}
			key := kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p.Partition}
			entries = append(entries, Entry{key, s, errorOf(p.ErrorCode, p.ErrorMessage)})
		}
	}
	return m.GroupID, entries
}

func errorOf(code int16, message *string) error {
	if code == 0 || message == nil {
		return errcode.Code(code).Err()
	}
	return &errcode.Error{Code: errcode.Code(code), Text: *message}
}
