package node

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// DescribeLogDirs (35), versions 1 to 5: the log directories of this node and the replicas in them. Version 4 adds the
// size of the volume, 5 whether the directory is cordoned.

func (n *Node) describeLogDirs(req *kmsg.DescribeLogDirsRequest) *kmsg.DescribeLogDirsResponse {
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	byDir := map[*logdir.Dir][]held{}
	named := namedIn(req)
	for _, r := range n.replicas.All() {
		if r.Log() == nil || !named(r) {
			continue
		}
		v := r.View()
		byDir[r.Dir()] = append(byDir[r.Dir()], held{r, r.Log().Size(), max(v.HighWatermark-v.LogEnd, 0), false})
	}
	for _, c := range n.replicas.Moves().Copies() {
		if named(c.Replica) {
			byDir[c.Dir] = append(byDir[c.Dir], held{c.Replica, c.Size, c.Replica.View().LogEnd - c.LogEnd, true})
		}
	}
	cordoned := n.replicas.Cordoned()
	for _, d := range n.replicas.Dirs() {
		out := kmsg.NewDescribeLogDirsResponseDir()
		out.Dir = d.Path()
		if total, usable, err := spaceOf(d); err != nil || d.Err() != nil {
			out.ErrorCode = int16(errcode.KafkaStorageError)
		} else {
			out.TotalBytes = total
			out.UsableBytes = usable
			out.IsCordoned = slices.Contains(cordoned, d.ID())
			out.Topics = describeReplicas(byDir[d])
		}
		resp.Dirs = append(resp.Dirs, out)
	}
	return resp
}

// spaceOf measures a directory, or returns the last measurement if it may not answer.
func spaceOf(d *logdir.Dir) (total, usable int64, err error) {
	if d.Watch().State().Lagging {
		u := d.Volume().Usage()
		return u.Total, u.Free, nil
	}
	return vfs.Space(d.Path())
}

// held is a replica in a log directory, or the future replica that will replace it.
type held struct {
	replica   *replica.Replica
	size, lag int64
	future    bool
}

// namedIn returns a test for whether a request asks for a replica; null topics ask for all.
func namedIn(req *kmsg.DescribeLogDirsRequest) func(*replica.Replica) bool {
	partitions := map[string][]int32{}
	for _, t := range req.Topics {
		partitions[t.Topic] = append(partitions[t.Topic], t.Partitions...)
	}
	for _, ids := range partitions {
		slices.Sort(ids)
	}
	return func(r *replica.Replica) bool {
		_, found := slices.BinarySearch(partitions[r.Topic()], r.Key().Partition)
		return found || req.Topics == nil
	}
}

func describeReplicas(replicas []held) []kmsg.DescribeLogDirsResponseDirTopic {
	slices.SortFunc(replicas, func(a, b held) int {
		return cmp.Or(cmp.Compare(a.replica.Topic(), b.replica.Topic()), cmp.Compare(a.replica.Key().Partition, b.replica.Key().Partition))
	})
	var out []kmsg.DescribeLogDirsResponseDirTopic
	for _, h := range replicas {
		if len(out) == 0 || out[len(out)-1].Topic != h.replica.Topic() {
			out = append(out, kmsg.DescribeLogDirsResponseDirTopic{Topic: h.replica.Topic()})
		}
		p := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		p.Partition = h.replica.Key().Partition
		p.Size = h.size
		p.OffsetLag = h.lag
		p.IsFuture = h.future
		t := &out[len(out)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return out
}
