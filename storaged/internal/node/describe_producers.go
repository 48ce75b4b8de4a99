package node

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// DescribeProducers (61), version 0: the producers known to a partition's leader.

func (n *Node) describeProducers(req *kmsg.DescribeProducersRequest, room *api.Room) *kmsg.DescribeProducersResponse {
	resp := kmsg.NewPtrDescribeProducersResponse()
	for _, t := range req.Topics {
		out := kmsg.DescribeProducersResponseTopic{Topic: t.Topic}
		for _, id := range t.Partitions {
			p := n.describePartitionProducers(t.Topic, id)
			if !room.Take(&p) {
				return resp
			}
			out.Partitions = append(out.Partitions, p)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (n *Node) describePartitionProducers(topic string, id int32) kmsg.DescribeProducersResponseTopicPartition {
	out := kmsg.DescribeProducersResponseTopicPartition{Partition: id}
	var r *replica.Replica
	code := errcode.UnknownTopicOrPartition
	if t := n.replicas.Applied().TopicByName(topic); t != nil {
		r, code, _ = n.find(keyOf(t.ID[:], id))
	}
	if r != nil {
		code = r.View().Check(-1, false) // A follower answers too.
	}
	if code != errcode.None {
		out.ErrorCode = int16(code)
		out.ErrorMessage = new(code.Message())
		return out
	}
	for _, p := range r.Producers() {
		a := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		a.ProducerID = p.ID
		a.ProducerEpoch = int32(p.Epoch)
		a.LastSequence = p.LastSequence
		a.LastTimestamp = p.LastTimestampMs
		a.CoordinatorEpoch = p.CoordinatorEpoch
		a.CurrentTxnStartOffset = p.TxnStart
		out.ActiveProducers = append(out.ActiveProducers, a)
	}
	return out
}
