package node

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// AlterReplicaLogDirs (34), versions 1 to 2: moves replicas between this node's log directories. It responds once the move has
// started. For a replica that does not exist yet, the directory is remembered.

func (n *Node) alterReplicaLogDirs(req *kmsg.AlterReplicaLogDirsRequest) *kmsg.AlterReplicaLogDirsResponse {
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	at := map[string]int{}
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			i, ok := at[t.Topic]
			if !ok {
				i = len(resp.Topics)
				at[t.Topic] = i
				out := kmsg.NewAlterReplicaLogDirsResponseTopic()
				out.Topic = t.Topic
				resp.Topics = append(resp.Topics, out)
			}
			for _, p := range t.Partitions {
				out := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				out.Partition = p
				if err := n.replicas.MoveReplica(t.Topic, p, d.Dir); err != nil {
					n.o.Logger.Warn("cannot move a replica", "topic", t.Topic, "partition", p, "to", d.Dir, "error", err)
					out.ErrorCode = int16(errcode.Of(err))
				}
				resp.Topics[i].Partitions = append(resp.Topics[i].Partitions, out)
			}
		}
	}
	return resp
}
