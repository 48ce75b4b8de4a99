package handler

import (
	"cmp"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// answers collects the error codes of a request's partitions in Kafka's order. If some are refused before the shard is asked,
// they come first and each topic appears once; otherwise topics appear as requested. Topics without partitions are omitted.
type answers struct {
	refused, asked []topicCodes
	// places indexes refused.
	places map[topicKey]int
}

type topicKey struct {
	name string
	id   uuid.UUID
}

type topicCodes struct {
	topic      string
	id         uuid.UUID
	partitions []partitionCode
}

type partitionCode struct {
	partition int32
	code      errcode.Code
}

// of returns the place of a topic among the refused ones.
func (a *answers) of(topic string, id uuid.UUID) *topicCodes {
	i, known := a.places[topicKey{topic, id}]
	if !known {
		if a.places == nil {
			a.places = map[topicKey]int{}
		}
		i = len(a.refused)
		a.places[topicKey{topic, id}] = i
		a.refused = append(a.refused, topicCodes{topic: topic, id: id})
	}
	return &a.refused[i]
}

// refuse answers for a partition.
func (a *answers) refuse(topic string, id uuid.UUID, partition int32, code errcode.Code) {
	t := a.of(topic, id)
	t.partitions = append(t.partitions, partitionCode{partition, code})
}

// ask reserves space for the shard's results for a topic.
func (a *answers) ask(topic string, id uuid.UUID, partitions []partitionCode) {
	if len(partitions) > 0 {
		a.asked = append(a.asked, topicCodes{topic, id, partitions})
	}
}

// none means that the shard need not be asked.
func (a *answers) none() bool { return len(a.asked) == 0 }

// finish merges in the shard's results, which are in request order, and returns the response's topics.
func (a *answers) finish(reply group.CommitReply, code errcode.Code) []topicCodes {
	code = cmp.Or(code, reply.Code)
	next := 0
	for _, t := range a.asked {
		for i := range t.partitions {
			t.partitions[i].code = code
			if code == errcode.None {
				t.partitions[i].code = reply.Codes[next]
				next++
			}
		}
	}
	if len(a.refused) == 0 {
		return a.asked
	}
	for _, t := range a.asked {
		to := a.of(t.topic, t.id)
		to.partitions = append(to.partitions, t.partitions...)
	}
	return a.refused
}
