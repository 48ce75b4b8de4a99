package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// AlterReplicaLogDirs (34): replicas move to other log directories of the node that the client means. Where that may be
// several, all of them are asked, and each replica in a directory of that path moves.

func (h *Handlers) alterReplicaLogDirs(ctx context.Context, r *Request, q *kmsg.AlterReplicaLogDirsRequest) (kmsg.Response, error) {
	codes := map[kafka.TopicPartition]int16{}
	for _, a := range h.askAddressed(ctx, r, q) {
		own, _ := a.resp.(*kmsg.AlterReplicaLogDirsResponse)
		if own == nil {
			h.Logger.Warn("AlterReplicaLogDirs failed on a storage node", "node", a.node, "error", a.err)
			continue
		}
		for _, t := range own.Topics {
			for _, p := range t.Partitions {
				at := kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}
				// Nodes without the replica or the directory say so; what counts is what one that has them says.
				if code, ok := codes[at]; !ok || moreSpecific(p.ErrorCode, code) {
					codes[at] = p.ErrorCode
				}
			}
		}
	}
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	index := map[string]int{}
	answered := map[kafka.TopicPartition]bool{}
	for _, d := range q.Dirs {
		for _, t := range d.Topics {
			i, ok := index[t.Topic]
			if !ok {
				i = len(resp.Topics)
				index[t.Topic] = i
				out := kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic}
				resp.Topics = append(resp.Topics, out)
			}
			for _, id := range t.Partitions {
				at := kafka.TopicPartition{Topic: t.Topic, Partition: id}
				if answered[at] {
					continue
				}
				answered[at] = true
				out := kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: id, ErrorCode: int16(errcode.BrokerNotAvailable)}
				if code, ok := codes[at]; ok {
					out.ErrorCode = code
				}
				resp.Topics[i].Partitions = append(resp.Topics[i].Partitions, out)
			}
		}
	}
	return resp, nil
}

// moreSpecific ranks the nodes' codes for one replica: success first, a missing replica or directory last.
func moreSpecific(code, than int16) bool {
	rank := func(c int16) int {
		switch errcode.Code(c) {
		case errcode.None:
			return 2
		case errcode.ReplicaNotAvailable, errcode.UnknownTopicOrPartition, errcode.LogDirNotFound:
			return 0
		}
		return 1
	}
	return rank(code) > rank(than)
}
