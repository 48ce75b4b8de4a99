package sharestate

import (
	"slices"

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

// NewRequest builds a request of a share state API, keeping the order of the entries. It returns nil for any other API.
func NewRequest(op kmsg.Key, group string, entries []Entry) kmsg.Request {
	switch op {
	case kmsg.InitializeShareGroupState:
		type partition = kmsg.InitializeShareGroupStateRequestTopicPartition
		topics := nest[kmsg.InitializeShareGroupStateRequestTopic](entries, func(e *Entry) partition {
			return partition{Partition: e.Partition, StateEpoch: e.StateEpoch, StartOffset: e.StartOffset}
		})
		return &kmsg.InitializeShareGroupStateRequest{GroupID: group, Topics: topics}
	case kmsg.ReadShareGroupState:
		type partition = kmsg.ReadShareGroupStateRequestTopicPartition
		topics := nest[kmsg.ReadShareGroupStateRequestTopic](entries, func(e *Entry) partition {
			return partition{Partition: e.Partition, LeaderEpoch: e.LeaderEpoch}
		})
		return &kmsg.ReadShareGroupStateRequest{GroupID: group, Topics: topics}
	case kmsg.WriteShareGroupState:
		type partition = kmsg.WriteShareGroupStateRequestTopicPartition
		topics := nest[kmsg.WriteShareGroupStateRequestTopic](entries, func(e *Entry) partition {
			return partition{
				Partition: e.Partition, StateEpoch: e.StateEpoch, LeaderEpoch: e.LeaderEpoch, StartOffset: e.StartOffset,
				DeliveryCompleteCount: e.DeliveryCompleteCount,
				StateBatches:          toWire[kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch](e.Batches),
			}
		})
		return &kmsg.WriteShareGroupStateRequest{GroupID: group, Topics: topics}
	case kmsg.DeleteShareGroupState:
		type partition = kmsg.DeleteShareGroupStateRequestTopicPartition
		topics := nest[kmsg.DeleteShareGroupStateRequestTopic](entries, func(e *Entry) partition {
			return partition{Partition: e.Partition}
		})
		return &kmsg.DeleteShareGroupStateRequest{GroupID: group, Topics: topics}
	case kmsg.ReadShareGroupStateSummary:
		type partition = kmsg.ReadShareGroupStateSummaryRequestTopicPartition
		topics := nest[kmsg.ReadShareGroupStateSummaryRequestTopic](entries, func(e *Entry) partition {
			return partition{Partition: e.Partition, LeaderEpoch: e.LeaderEpoch}
		})
		return &kmsg.ReadShareGroupStateSummaryRequest{GroupID: group, Topics: topics}
	}
	return nil
}

// ParseRequest is the inverse of NewRequest. The group is empty for a request of any other API.
func ParseRequest(req kmsg.Request) (group string, entries []Entry) {
	switch m := req.(type) {
	case *kmsg.InitializeShareGroupStateRequest:
		return m.GroupID, flatten(m.Topics, func(p *kmsg.InitializeShareGroupStateRequestTopicPartition) (int32, State, error) {
			return p.Partition, State{StateEpoch: p.StateEpoch, StartOffset: p.StartOffset}, nil
		})
	case *kmsg.ReadShareGroupStateRequest:
		return m.GroupID, flatten(m.Topics, func(p *kmsg.ReadShareGroupStateRequestTopicPartition) (int32, State, error) {
			return p.Partition, State{LeaderEpoch: p.LeaderEpoch}, nil
		})
	case *kmsg.WriteShareGroupStateRequest:
		return m.GroupID, flatten(m.Topics, func(p *kmsg.WriteShareGroupStateRequestTopicPartition) (int32, State, error) {
			return p.Partition, State{
				StateEpoch: p.StateEpoch, LeaderEpoch: p.LeaderEpoch, StartOffset: p.StartOffset,
				DeliveryCompleteCount: p.DeliveryCompleteCount, Batches: fromWire(p.StateBatches),
			}, nil
		})
	case *kmsg.DeleteShareGroupStateRequest:
		return m.GroupID, flatten(m.Topics, func(p *kmsg.DeleteShareGroupStateRequestTopicPartition) (int32, State, error) {
			return p.Partition, State{}, nil
		})
	case *kmsg.ReadShareGroupStateSummaryRequest:
		return m.GroupID, flatten(m.Topics, func(p *kmsg.ReadShareGroupStateSummaryRequestTopicPartition) (int32, State, error) {
			return p.Partition, State{LeaderEpoch: p.LeaderEpoch}, nil
		})
	}
	return "", nil
}

// NewResponse is like NewRequest for a response.
func NewResponse(op kmsg.Key, entries []Entry) kmsg.Response {
	switch op {
	case kmsg.InitializeShareGroupState:
		type partition = kmsg.InitializeShareGroupStateResponseTopicPartition
		topics := nest[kmsg.InitializeShareGroupStateResponseTopic](entries, func(e *Entry) partition {
			return partition{Partition: e.Partition, ErrorCode: int16(errcode.Of(e.Err)), ErrorMessage: message(e.Err)}
		})
		return &kmsg.InitializeShareGroupStateResponse{Topics: topics}
	case kmsg.ReadShareGroupState:
		type partition = kmsg.ReadShareGroupStateResponseTopicPartition
		topics := nest[kmsg.ReadShareGroupStateResponseTopic](entries, func(e *Entry) partition {
			return partition{
				Partition: e.Partition, ErrorCode: int16(errcode.Of(e.Err)), ErrorMessage: message(e.Err),
				StateEpoch: e.StateEpoch, StartOffset: e.StartOffset,
				StateBatches: toWire[kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch](e.Batches),
			}
		})
		return &kmsg.ReadShareGroupStateResponse{Topics: topics}
	case kmsg.WriteShareGroupState:
		type partition = kmsg.WriteShareGroupStateResponseTopicPartition
		topics := nest[kmsg.WriteShareGroupStateResponseTopic](entries, func(e *Entry) partition {
			return partition{Partition: e.Partition, ErrorCode: int16(errcode.Of(e.Err)), ErrorMessage: message(e.Err)}
		})
		return &kmsg.WriteShareGroupStateResponse{Topics: topics}
	case kmsg.DeleteShareGroupState:
		type partition = kmsg.DeleteShareGroupStateResponseTopicPartition
		topics := nest[kmsg.DeleteShareGroupStateResponseTopic](entries, func(e *Entry) partition {
			return partition{Partition: e.Partition, ErrorCode: int16(errcode.Of(e.Err)), ErrorMessage: message(e.Err)}
		})
		return &kmsg.DeleteShareGroupStateResponse{Topics: topics}
	case kmsg.ReadShareGroupStateSummary:
		type partition = kmsg.ReadShareGroupStateSummaryResponseTopicPartition
		topics := nest[kmsg.ReadShareGroupStateSummaryResponseTopic](entries, func(e *Entry) partition {
			return partition{
				Partition: e.Partition, ErrorCode: int16(errcode.Of(e.Err)), ErrorMessage: message(e.Err),
				StateEpoch: e.StateEpoch, LeaderEpoch: e.LeaderEpoch, StartOffset: e.StartOffset,
				DeliveryCompleteCount: e.DeliveryCompleteCount,
			}
		})
		return &kmsg.ReadShareGroupStateSummaryResponse{Topics: topics}
	}
	return nil
}

// ParseResponse is the inverse of NewResponse.
func ParseResponse(resp kmsg.Response) []Entry {
	switch m := resp.(type) {
	case *kmsg.InitializeShareGroupStateResponse:
		return flatten(m.Topics, func(p *kmsg.InitializeShareGroupStateResponseTopicPartition) (int32, State, error) {
			return p.Partition, State{}, errorOf(p.ErrorCode, p.ErrorMessage)
		})
	case *kmsg.ReadShareGroupStateResponse:
		return flatten(m.Topics, func(p *kmsg.ReadShareGroupStateResponseTopicPartition) (int32, State, error) {
			return p.Partition, State{
				StateEpoch: p.StateEpoch, StartOffset: p.StartOffset, Batches: fromWire(p.StateBatches),
			}, errorOf(p.ErrorCode, p.ErrorMessage)
		})
	case *kmsg.WriteShareGroupStateResponse:
		return flatten(m.Topics, func(p *kmsg.WriteShareGroupStateResponseTopicPartition) (int32, State, error) {
			return p.Partition, State{}, errorOf(p.ErrorCode, p.ErrorMessage)
		})
	case *kmsg.DeleteShareGroupStateResponse:
		return flatten(m.Topics, func(p *kmsg.DeleteShareGroupStateResponseTopicPartition) (int32, State, error) {
			return p.Partition, State{}, errorOf(p.ErrorCode, p.ErrorMessage)
		})
	case *kmsg.ReadShareGroupStateSummaryResponse:
		return flatten(m.Topics, func(p *kmsg.ReadShareGroupStateSummaryResponseTopicPartition) (int32, State, error) {
			return p.Partition, State{
				StateEpoch: p.StateEpoch, LeaderEpoch: p.LeaderEpoch, StartOffset: p.StartOffset,
				DeliveryCompleteCount: p.DeliveryCompleteCount,
			}, errorOf(p.ErrorCode, p.ErrorMessage)
		})
	}
	return nil
}

// wireTopic and wireBatch are the shapes that kmsg declares once for each message.
type (
	wireTopic[P any] = struct {
		TopicID     [16]byte
		Partitions  []P
		UnknownTags kmsg.Tags
	}
	wireBatch = struct {
		FirstOffset, LastOffset int64
		DeliveryState           int8
		DeliveryCount           int16
		UnknownTags             kmsg.Tags
	}
)

// nest makes a topic of each run of entries that have the same topic id.
func nest[T ~wireTopic[P], P any](entries []Entry, convert func(*Entry) P) []T {
	var topics []T
	for i := 0; i < len(entries); {
		end := i + 1
		for end < len(entries) && entries[end].TopicID == entries[i].TopicID {
			end++
		}
		t := wireTopic[P]{TopicID: entries[i].TopicID, Partitions: make([]P, 0, end-i)}
		for ; i < end; i++ {
			t.Partitions = append(t.Partitions, convert(&entries[i]))
		}
		topics = append(topics, T(t))
	}
	return topics
}

// flatten is the inverse of nest. convert returns a partition's number, its state and the error that it carries.
func flatten[T ~wireTopic[P], P any](topics []T, convert func(*P) (int32, State, error)) []Entry {
	var entries []Entry
	for _, topic := range topics {
		t := wireTopic[P](topic)
		entries = slices.Grow(entries, len(t.Partitions))
		for i := range t.Partitions {
			partition, state, err := convert(&t.Partitions[i])
			entries = append(entries, Entry{kafka.TopicIDPartition{TopicID: t.TopicID, Partition: partition}, state, err})
		}
	}
	return entries
}

func toWire[B ~wireBatch](batches []Batch) []B {
	out := make([]B, len(batches))
	for i, b := range batches {
		out[i] = B{FirstOffset: b.FirstOffset, LastOffset: b.LastOffset, DeliveryState: int8(b.State), DeliveryCount: b.DeliveryCount}
	}
	return out
}

func fromWire[B ~wireBatch](batches []B) []Batch {
	if len(batches) == 0 {
		return nil
	}
	out := make([]Batch, len(batches))
	for i := range batches {
		b := wireBatch(batches[i])
		out[i] = Batch{b.FirstOffset, b.LastOffset, DeliveryState(b.DeliveryState), b.DeliveryCount}
	}
	return out
}

func message(err error) *string {
	if err == nil {
		return nil
	}
	return new(errcode.Text(err))
}

func errorOf(code int16, message *string) error {
	if code == 0 || message == nil {
		return errcode.Code(code).Err()
	}
	return &errcode.Error{Code: errcode.Code(code), Text: *message}
}
