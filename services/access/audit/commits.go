package audit

import (
	"hash/maphash"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
)

// maxCommits bounds the memory of a connection.
const maxCommits = 16 << 10

// Commits tells an operator's reset of offsets, which is audited, from the commits of a consumer that assigns its partitions itself,
// which are not. Both look the same on the wire. So a connection's first commit for a partition counts as a reset, as does one that goes
// backwards. The map has the offset that the connection has committed last, by a hash of group and partition. The zero value is ready to use.
type Commits map[uint64]int64

// isMemberCommit finds the commits of a group's members without decoding them.
func isMemberCommit(r Request) bool {
	if kmsg.Key(r.Key) != kmsg.OffsetCommit {
		return false
	}
	in := kbin.Reader{Src: r.Body}
	if api.Lookup(r.Key).Flexible(r.Version) {
		in.UnsafeCompactString()
	} else {
		in.UnsafeString()
	}
	return in.Int32() >= 0 // the generation, which follows the group
}

// keepResets removes the partitions in which the connection goes on from its last commit, and reports whether any are left.
func (c *Commits) keepResets(q *kmsg.OffsetCommitRequest) bool {
	if *c == nil {
		*c = Commits{}
	}
	group := maphash.String(seed, q.Group)
	for i := range q.Topics {
		t := &q.Topics[i]
		topic := maphash.String(seed, t.Topic) + maphash.Bytes(seed, t.TopicID[:])
		t.Partitions = slices.DeleteFunc(t.Partitions, func(p kmsg.OffsetCommitRequestTopicPartition) bool {
			key := maphash.Comparable(seed, [3]uint64{group, topic, uint64(p.Partition)})
			last, known := (*c)[key]
			if known || len(*c) < maxCommits {
				(*c)[key] = p.Offset
			}
			return known && p.Offset >= last
		})
	}
	q.Topics = slices.DeleteFunc(q.Topics, func(t kmsg.OffsetCommitRequestTopic) bool { return len(t.Partitions) == 0 })
	return len(q.Topics) > 0
}
