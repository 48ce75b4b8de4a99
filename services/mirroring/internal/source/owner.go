package source

import (
	"github.com/zeebo/xxh3"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Instances are the ids of the mirroring instances that can be given work. All that have the same image choose the same owners, and
// work moves only when its owner leaves or a new instance takes it over.
type Instances []int32

// NoOwner is the owner while there is no instance.
const NoOwner int32 = -1

// Live returns the instances that are not fenced. Those that cannot reach a node or a coordinator count only if there are no others.
func Live(image metadata.Reader) Instances {
	var live, avoided Instances
	for _, s := range image.Services(metadata.Mirroring) {
		switch {
		case s.Fenced:
		case image.Reachability().Avoided[metadata.Member{Kind: s.Kind, ID: s.ID}]:
			avoided = append(avoided, s.ID)
		default:
			live = append(live, s.ID)
		}
	}
	if len(live) == 0 {
		return avoided
	}
	return live
}

// LinkOwner returns the instance that follows a link's topics, configs and groups.
func (in Instances) LinkOwner(name string) int32 { return in.owner(xxh3.HashString(name)) }

// PartitionOwner returns the instance that copies a partition. The id is the local topic's.
func (in Instances) PartitionOwner(topicID uuid.UUID, partition int32) int32 {
	return in.owner(xxh3.HashSeed(topicID[:], uint64(uint32(partition))))
}

func (in Instances) owner(key uint64) int32 {
	owner := NoOwner
	best := uint64(0)
	for _, id := range in {
		if score := hash.Rendezvous(key, id); owner == NoOwner || score > best {
			owner = id
			best = score
		}
	}
	return owner
}
