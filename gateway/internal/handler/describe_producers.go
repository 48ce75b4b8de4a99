package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// DescribeProducers (61): the producers that write to partitions.
//
// As in Kafka, the asked node answers for its own replicas. If the client's node is unknown, each leader is asked.

func (h *Handlers) describeProducers(ctx context.Context, r *Request, q *kmsg.DescribeProducersRequest) (kmsg.Response, error) {
	// Each partition has this error until its node answers.
	resp := api.ErrorResponse(q, errcode.NotLeaderOrFollower.WithMessage()).(*kmsg.DescribeProducersResponse)
	img := r.Topics(h.Image())
	// places are the partitions of each node, in the order in which they are asked for.
	places := make(map[int32][]*kmsg.DescribeProducersResponseTopicPartition)
	asked := make(map[int32]*kmsg.DescribeProducersRequest)
	for i, t := range q.Topics {
		for j, p := range t.Partitions {
			place := &resp.Topics[i].Partitions[j]
			node, code := nodeOf(img, t.Topic, p, r.Conn.ReplicaOf)
			if code != errcode.None {
				failProducers(place, code)
				continue
			}
			if img.SharedWith(r.Conn.Tenant).Named(t.Topic) != nil {
				// None of the producers is the reader's. It could not look their transactions up, and would take them for hanging.
				place.ErrorCode = 0
				place.ErrorMessage = nil
				continue
			}
			places[node] = append(places[node], place)
			if asked[node] == nil {
				asked[node] = kmsg.NewPtrDescribeProducersRequest()
			}
			// One entry for each partition keeps the responses in the order of the places.
			asked[node].Topics = append(asked[node].Topics, kmsg.DescribeProducersRequestTopic{Topic: t.Topic, Partitions: []int32{p}})
		}
	}
	for node, one := range asked {
		h.describeProducersAt(ctx, r, node, one, places[node])
	}
	return resp, nil
}

// nodeOf returns the chosen node of a partition by name, or why there is none.
func nodeOf(img metadata.Reader, topic string, partition int32, choose func(*metadata.Partition) int32) (int32, errcode.Code) {
	if kafka.CheckTopicName(topic) != nil {
		return 0, errcode.InvalidTopicException
	}
	_, p := inbound.PartitionOf(img, uuid.Zero, topic, partition)
	if p == nil {
		return 0, errcode.UnknownTopicOrPartition
	}
	if node := choose(p); node >= 0 {
		return node, errcode.None
	}
	return 0, errcode.NotLeaderOrFollower
}

func failProducers(place *kmsg.DescribeProducersResponseTopicPartition, code errcode.Code) {
	text := code.Message()
	place.ErrorCode = int16(code)
	place.ErrorMessage = &text
}

func (h *Handlers) describeProducersAt(ctx context.Context, r *Request, node int32, q *kmsg.DescribeProducersRequest, places []*kmsg.DescribeProducersResponseTopicPartition) {
	resp := kmsg.NewPtrDescribeProducersResponse()
	if h.askNode(ctx, r, node, q, resp) != nil {
		return
	}
	for i, place := range places {
		if i < len(resp.Topics) && len(resp.Topics[i].Partitions) == 1 {
			*place = resp.Topics[i].Partitions[0]
		} else {
			failProducers(place, errcode.UnknownServerError)
		}
	}
}
