package node

import (
	"github.com/twmb/franz-go/pkg/kmsg"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// loggedMoveFailures is how many failures of one request are logged at once. The response has them all.
const loggedMoveFailures = 10

// AlterReplicaLogDirs (34), versions 1 to 2: moves replicas between this node's log directories. It responds once the move has
// started. For a replica that does not exist yet, the directory is remembered.

func (n *Node) alterReplicaLogDirs(req *kmsg.AlterReplicaLogDirsRequest) *kmsg.AlterReplicaLogDirsResponse {
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	at := map[string]int{}
	var failures ratelimit.Log
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			i, ok := at[t.Topic]
			if !ok {
				i = len(resp.Topics)
				at[t.Topic] = i
				resp.Topics = append(resp.Topics, kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic})
			}
			for _, p := range t.Partitions {
				out := kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: p}
				if err := n.replicas.MoveReplica(t.Topic, p, d.Dir); err != nil {
					if _, ok := failures.Allow(time.Now(), time.Second, loggedMoveFailures); ok {
						n.o.Logger.Warn("cannot move a replica", "topic", t.Topic, "partition", p, "to", d.Dir, "error", err)
					}
					out.ErrorCode = int16(errcode.Of(err))
				}
				resp.Topics[i].Partitions = append(resp.Topics[i].Partitions, out)
			}
		}
	}
	return resp
}
